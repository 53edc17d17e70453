// Creates the spans of HTTP requests, with OpenTelemetry's attribute names.
import type { HttpHeaders } from './http.ts'
import { traceContextIn } from './trace-context.ts'
import {
  type AttributeValue,
  beginOperation,
  isTraced,
  type Operation,
  type OperationDetails,
  samples,
} from './tracing.ts'
import { workStart } from './work-meter.ts'

export interface TracedRequest {
  readonly method: string
  /** The path and query. The query is not traced, since it may hold secrets. `undefined` omits the path too. */
  readonly target: string | undefined
}

/** Begins a server span, backdated to `arrivedMs` to include the admission wait. `undefined` if not traced. */
export function beginServed(
  request: TracedRequest & { readonly headers: HttpHeaders },
  service?: string,
  arrivedMs?: number,
): Operation | undefined {
  const isSampled = samples(request.headers['traceparent'])
  if (!isSampled && !isTraced()) return undefined
  const earlierMs = arrivedMs === undefined ? 0 : (workStart() ?? arrivedMs) - arrivedMs
  const attributes = requestAttributes(request)
  if (earlierMs >= 1) attributes['althing.admission.waited_ms'] = earlierMs
  return beginOperation({
    name: service === undefined ? request.method : `${request.method} ${service}`,
    isSampled,
    kind: 'server',
    remote: traceContextIn(request.headers),
    earlierMs,
    attributes,
  })
}

/** Begins a client span, for a request to another server. */
export function beginSent(
  request: TracedRequest,
  address: string,
  details?: Pick<OperationDetails, 'cause' | 'attributes'>,
): Operation | undefined {
  if (details?.cause === undefined && !isTraced()) return undefined
  const attributes = Object.assign(
    requestAttributes(request),
    { 'server.address': address },
    details?.attributes,
  )
  return beginOperation({ name: request.method, kind: 'client', cause: details?.cause, attributes })
}

export interface HttpEnd {
  /** The route's pattern, such as `/orders/{id}`. It is added to the span's name. */
  readonly route?: string | undefined
  /** The error to record. Default: the status. */
  readonly problem?: string | undefined
}

export function endHttp(
  operation: Operation | undefined,
  status: number,
  { route, problem }: HttpEnd = {},
): void {
  if (operation === undefined) return
  operation.set({
    'http.response.status_code': status,
    ...(route === undefined ? {} : { 'http.route': route }),
  })
  if (route !== undefined) operation.name = `${operation.name} ${route}`
  operation.end(status >= 500 ? 'failed' : 'succeeded', problem ?? `status ${status}`)
}

function requestAttributes({ method, target }: TracedRequest): Record<string, AttributeValue> {
  if (target === undefined) return { 'http.request.method': method }
  const end = target.indexOf('?')
  return { 'http.request.method': method, 'url.path': end === -1 ? target : target.slice(0, end) }
}
