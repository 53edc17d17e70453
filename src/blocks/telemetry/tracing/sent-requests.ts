import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { currentScope } from '../../../core/block/call-scope.ts'
import { beginSent, endHttp } from '../../../core/contracts/http-tracing.ts'
import { type TraceContext, traceHeaders } from '../../../core/contracts/trace-context.ts'
import { currentOperation, isHeadSampling, type Operation } from '../../../core/contracts/tracing.ts'

/** A request of undici, by which `fetch` of Node.js sends too. */
interface UndiciRequest {
  readonly origin?: string | URL
  readonly method: string
  readonly path: string
  /** A text, or names and values in turn. */
  readonly headers: string | readonly string[]
  addHeader(name: string, value: string): void
}

interface UndiciMessage {
  readonly request: UndiciRequest
  readonly response?: { readonly statusCode: number }
  readonly error?: unknown
}

/** Traces requests that operations send with `fetch` or undici, and tells the servers of the trace. */
export class SentRequests {
  readonly #underWay = new WeakMap<UndiciRequest, { readonly operation: Operation; status: number }>()
  readonly #listeners = {
    'undici:request:create': ({ request }: UndiciMessage) => this.#begin(request),
    'undici:request:headers': ({ request, response }: UndiciMessage) => {
      const sent = this.#underWay.get(request)
      if (sent !== undefined) sent.status = response?.statusCode ?? 0
    },
    'undici:request:trailers': ({ request }: UndiciMessage) => {
      const sent = this.#underWay.get(request)
      if (sent !== undefined) endHttp(sent.operation, sent.status)
    },
    'undici:request:error': ({ request, error }: UndiciMessage) =>
      this.#underWay.get(request)?.operation.end('failed', error),
  }

  start(): void {
    for (const [name, listener] of Object.entries(this.#listeners)) subscribe(name, listener as () => void)
  }

  stop(): void {
    for (const [name, listener] of Object.entries(this.#listeners)) unsubscribe(name, listener as () => void)
  }

  #begin(request: UndiciRequest): void {
    if (currentOperation() === undefined && isHeadSampling()) {
      // The next service gets the caller's decision and baggage, as it does with tracing off.
      const context = currentScope()?.trace
      if (context !== undefined && !isTracedAlready(request)) addHeaders(request, context)
    }
    // What belongs to no operation is the program's own upkeep: the sending of spans, too.
    if (currentOperation() === undefined || isTracedAlready(request)) return
    const { method, path, origin = '' } = request
    const operation = beginSent({ method, target: path }, new URL(origin).host)
    if (operation === undefined) return
    this.#underWay.set(request, { operation, status: 0 })
    addHeaders(request, operation.context)
  }
}

function addHeaders(request: UndiciRequest, context: TraceContext | undefined): void {
  for (const [name, value] of Object.entries(traceHeaders(context))) request.addHeader(name, value)
}

/** By another tracer. */
function isTracedAlready({ headers }: UndiciRequest): boolean {
  return typeof headers === 'string'
    ? /^traceparent:/im.test(headers)
    : headers.some((name, i) => i % 2 === 0 && /^traceparent$/i.test(name))
}
