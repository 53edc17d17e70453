// The HTTP headers that carry a call's deadline, retry allowance and trace from one service to the next.
import type { HttpHeaders } from '../../core/contracts/http.ts'
import { formatTraceparent } from '../../core/contracts/trace-context.ts'
import type { CallScope } from '../../core/block/call-scope.ts'

/** The milliseconds left when the request is sent. It is not a time of day, since machines' clocks differ. */
const deadlineHeader = 'althing-deadline-ms'
/** Retries that all calls on behalf of the request may still make. */
const retriesHeader = 'althing-retries-left'

/** Reads the time and the retries that a request has left. A missing or invalid header means `Infinity`. */
export function limitsInHeaders(headers: HttpHeaders): {
  readonly leftMs: number
  readonly retriesLeft: number
} {
  return { leftMs: integerIn(headers[deadlineHeader]), retriesLeft: integerIn(headers[retriesHeader]) }
}

/** The headers that pass a scope on to the next service. */
export function headersOfScope(scope: CallScope, nowMs: number): Readonly<Record<string, string>> {
  const leftMs = Math.max(0, Math.floor(scope.deadlineMs - nowMs))
  const headers: Record<string, string> = {}
  if (Number.isFinite(leftMs)) headers[deadlineHeader] = String(leftMs)
  if (Number.isFinite(scope.retriesLeft)) headers[retriesHeader] = String(scope.retriesLeft)
  if (scope.trace !== undefined) headers['traceparent'] = formatTraceparent(scope.trace)
  if (scope.trace?.state !== undefined) headers['tracestate'] = scope.trace.state
  return headers
}

/** Whether a caller's time is up. The header is rounded down, and timers may fire a little early. */
export function isTimeUp(leftMs: number): boolean {
  return leftMs <= 5
}

function integerIn(field: string | readonly string[] | undefined): number {
  return typeof field === 'string' && /^\d{1,10}$/.test(field) ? Number(field) : Number.POSITIVE_INFINITY
}
