import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { errorMonitor } from 'node:events'
import type { ClientRequest, IncomingMessage } from 'node:http'
import { currentScope } from '../../../core/block/call-scope.ts'
import { beginSent, endHttp } from '../../../core/contracts/http-tracing.ts'
import { type TraceContext, traceHeaders } from '../../../core/contracts/trace-context.ts'
import { currentOperation, isHeadSampling, type Operation } from '../../../core/contracts/tracing.ts'

/** A request of undici, which Node's `fetch` also uses. */
interface UndiciRequest {
  readonly origin?: string | URL
  readonly method: string
  readonly path: string
  /** One string, or alternating names and values. */
  readonly headers: string | readonly string[]
  addHeader(name: string, value: string): void
}

interface UndiciMessage {
  readonly request: UndiciRequest
  readonly response?: { readonly statusCode: number }
  readonly error?: unknown
}

interface NodeMessage {
  readonly request: ClientRequest
  readonly response: IncomingMessage
}

/**
 * The span of each request of `node:http`. The request objects are Node's, so the spans are kept beside them. All
 * tracers share this map, so that a second tracer adds no second span.
 */
const nodeRequests = new WeakMap<ClientRequest, Operation | undefined>()

/** Traces the requests that operations send with `fetch`, undici or `node:http`, and adds the trace headers. */
export class SentRequests {
  /** The span and status of each request, whose object is undici's. */
  readonly #undiciRequests = new WeakMap<UndiciRequest, { readonly operation: Operation; status: number }>()
  readonly #listeners = {
    'undici:request:create': ({ request }: UndiciMessage) => this.#beginUndici(request),
    'undici:request:headers': ({ request, response }: UndiciMessage) => {
      const sent = this.#undiciRequests.get(request)
      if (sent !== undefined) sent.status = response?.statusCode ?? 0
    },
    'undici:request:trailers': ({ request }: UndiciMessage) => {
      const sent = this.#undiciRequests.get(request)
      if (sent !== undefined) endHttp(sent.operation, sent.status)
    },
    'undici:request:error': ({ request, error }: UndiciMessage) =>
      this.#undiciRequests.get(request)?.operation.end('failed', error),
    'http.client.request.created': ({ request }: NodeMessage) => this.#beginNode(request),
    'http.client.response.finish': ({ request, response }: NodeMessage) => {
      const operation = nodeRequests.get(request)
      if (operation === undefined) return
      const end = (): void => endHttp(operation, response.statusCode ?? 0)
      response.once('end', end)
      // A body that nobody reads never ends.
      queueMicrotask(() => response.complete && end())
    },
  }

  start(): void {
    for (const [name, listener] of Object.entries(this.#listeners)) subscribe(name, listener as () => void)
  }

  stop(): void {
    for (const [name, listener] of Object.entries(this.#listeners)) unsubscribe(name, listener as () => void)
  }

  #beginNode(request: ClientRequest): void {
    const isWanted = currentOperation() !== undefined && !request.hasHeader('traceparent')
    const address = String(request.getHeader('host') ?? request.host)
    const operation = isWanted
      ? beginSent({ method: request.method, target: request.path }, address)
      : undefined
    nodeRequests.set(request, operation)
    if (operation === undefined) return
    request.once(errorMonitor, (error) => operation.end('failed', error))
    request.once('close', () => {
      // An upgrade, as to a WebSocket, publishes no response.
      const response = Reflect.get(request, 'res') as IncomingMessage | null
      if (response?.complete === true) endHttp(operation, response.statusCode ?? 0)
      else operation.end('failed', 'the connection closed before the response ended')
    })
    if (request.headersSent) return
    for (const [name, value] of Object.entries(traceHeaders(operation.context)))
      if (!request.hasHeader(name)) request.setHeader(name, value)
  }

  #beginUndici(request: UndiciRequest): void {
    if (currentOperation() === undefined && isHeadSampling()) {
      // The next service gets the caller's decision and baggage, as it does with tracing off.
      const context = currentScope()?.trace
      if (context !== undefined && !isTracedAlready(request)) addHeaders(request, context)
    }
    // Skip requests outside any operation. They are background work, such as the export of spans.
    if (currentOperation() === undefined || isTracedAlready(request)) return
    const { method, path, origin = '' } = request
    const operation = beginSent({ method, target: path }, new URL(origin).host)
    if (operation === undefined) return
    this.#undiciRequests.set(request, { operation, status: 0 })
    addHeaders(request, operation.context)
  }
}

function addHeaders(request: UndiciRequest, context: TraceContext | undefined): void {
  for (const [name, value] of Object.entries(traceHeaders(context))) request.addHeader(name, value)
}

/** Whether another tracer has already added a `traceparent` header. */
function isTracedAlready({ headers }: UndiciRequest): boolean {
  return typeof headers === 'string'
    ? /^traceparent:/im.test(headers)
    : headers.some((name, i) => i % 2 === 0 && /^traceparent$/i.test(name))
}
