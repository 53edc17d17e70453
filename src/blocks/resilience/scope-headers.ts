import type { HttpHeaders } from '../../core/contracts/http.ts'
import { formatTraceparent } from '../../core/contracts/trace-context.ts'
import type { CallScope } from '../../core/block/call-scope.ts'

/** Milliseconds that are left when the request is sent: the clocks of two machines differ, so no time of day. */
const deadlineHeader = 'althing-deadline-ms'
/** Retries that all calls on behalf of the request may still make. */
const retriesHeader = 'althing-retries-left'

/** What a request says of its scope, as milliseconds left and retries left. `Infinity` where it says nothing that can be read. */
export function limitsInHeaders(headers: HttpHeaders): {
  readonly leftMs: number
  readonly retriesLeft: number
} {
  return { leftMs: wholeIn(headers[deadlineHeader]), retriesLeft: wholeIn(headers[retriesHeader]) }
}

/** The fields by which a call carries the scope on. */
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

function wholeIn(field: string | readonly string[] | undefined): number {
  return typeof field === 'string' && /^\d{1,10}$/.test(field) ? Number(field) : Number.POSITIVE_INFINITY
}
