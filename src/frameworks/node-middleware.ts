import type { IncomingMessage, ServerResponse } from 'node:http'
import { replaceResponse } from '../blocks/cache/http/response-capture.ts'
import { replyEarly } from './early-reply.ts'
import type { WebClient } from './request-admission.ts'
import { type Drainable, type MiddlewareOptions, RequestGuard } from './request-guard.ts'
import { bodyFields, Visit, type WebReply, type WebRequest } from './visit.ts'
import { withoutIds } from '../core/base/without-ids.ts'

/** Middleware for Express, Connect, NestJS and plain Node.js. */
export type NodeMiddleware<Native extends IncomingMessage = IncomingMessage> = {
  (request: Native, response: ServerResponse, next: (error?: unknown) => void): void
} & Drainable

/**
 * Creates Node.js middleware for deadlines, rate limits, load shedding and health checks. Throws
 * `invalid-argument` if an option is invalid.
 */
export function createNodeMiddleware<Native extends IncomingMessage = IncomingMessage>(
  options: MiddlewareOptions<Native>,
): NodeMiddleware<Native> {
  return nodeMiddlewareOf(new RequestGuard(options))
}

export function nodeMiddlewareOf<Native extends IncomingMessage>(
  guard: RequestGuard<Native>,
): NodeMiddleware<Native> {
  async function handle(
    request: Native,
    response: ServerResponse,
    next: (error?: unknown) => void,
  ): Promise<void> {
    const visitOrReply = await guard.enter(webRequestOf(request), request, webClientOf(response))
    if (!(visitOrReply instanceof Visit)) return replaceResponse(response, visitOrReply)
    const visit = visitOrReply
    // Append, since another rate limit may have set the same headers.
    for (const [name, value] of Object.entries(visit.headers)) response.appendHeader(name, value)
    endWith(response, visit, () => routeOf(request, response.statusCode >= 400))
    const onDeadline = (reply: WebReply): void => {
      // `replyEarly` sends the reply itself if the idempotency middleware still records the handler's answer.
      if (response.headersSent || replyEarly(response, reply)) return
      for (const name of bodyFields) response.removeHeader(name)
      replaceResponse(response, reply)
      detach(response)
    }
    visit.run(() => next(), onDeadline)
  }

  const middleware = (request: Native, response: ServerResponse, next: (error?: unknown) => void): void => {
    handle(request, response, next).catch(next)
  }
  return Object.assign(middleware, guard.drainable)
}

/** `native` is the framework's request, if that is a different object. */
export function webRequestOf(
  request: IncomingMessage & { readonly originalUrl?: string },
  native: object = request,
): WebRequest {
  return {
    method: request.method ?? 'GET',
    // Where the middleware is mounted at a path, frameworks cut that off.
    target: request.originalUrl ?? request.url ?? '/',
    headers: request.headers,
    remoteAddress: request.socket.remoteAddress ?? '',
    frameworkIp: frameworkIpOf(request, native),
  }
}

/** Express and Fastify compute `ip` on each use, from their own settings for proxies. */
export function frameworkIpOf(request: IncomingMessage, native: object): string | undefined {
  const ip = request.headers?.['x-forwarded-for'] === undefined ? undefined : (native as { ip?: unknown }).ip
  return typeof ip === 'string' ? ip : undefined
}

export function webClientOf(response: ServerResponse): WebClient {
  return {
    connection: response.socket ?? undefined,
    onGone: (cancel) => (response.closed ? cancel() : response.once('close', cancel)),
  }
}

/** The route pattern that Express has matched, with the path of its router. */
function routeOf(request: ExpressRequest, hasFailed: boolean): string | undefined {
  const { baseUrl = '', url = '', route } = request
  if (typeof route?.path !== 'string')
    return route === undefined ? undefined : withoutIds(baseUrl) + String(route.path)
  // Express clears `baseUrl` when an error leaves its router.
  const mount = hasFailed && !/[*?{(]/.test(route.path) ? mountOf(baseUrl + url, route.path) : baseUrl
  return mount === '' ? route.path : withoutIds(mount) + route.path
}

function mountOf(url: string, route: string): string {
  const segmentsOf = (path = ''): string[] => path.match(/\/[^/]+/g) ?? []
  const segments = segmentsOf(url.split('?', 1)[0])
  return segments.slice(0, Math.max(0, segments.length - segmentsOf(route).length)).join('')
}

interface ExpressRequest {
  readonly url?: string
  readonly baseUrl?: string
  readonly route?: { readonly path?: unknown }
}

/** Ends the visit, our record of the request, when the response or its connection closes. */
export function endWith(
  response: ServerResponse,
  visit: Pick<Visit<unknown>, 'end'>,
  routeOf: () => string | undefined,
): void {
  const end = (): void =>
    visit.end(!response.writableFinished, {
      status: response.statusCode,
      route: routeOf(),
      hasBegun: response.headersSent,
    })
  if (response.closed) end()
  // An OpenTelemetry SDK ends its span on this event too, and needs the route by then.
  else response.prependOnceListener('close', end)
}

const writers = [
  'appendHeader',
  'end',
  'flushHeaders',
  'removeHeader',
  'setHeader',
  'setHeaders',
  'write',
  'writeContinue',
  'writeEarlyHints',
  'writeHead',
  'writeProcessing',
] as const

/**
 * Discards what a handler writes after the client has its answer. The writes would otherwise throw, and frameworks
 * then close a connection that serves other requests too.
 */
export function detach(response: ServerResponse): void {
  for (const name of writers) Object.defineProperty(response, name, { value: () => response, writable: true })
  Object.defineProperty(response, 'headersSent', { value: false, configurable: true })
}
