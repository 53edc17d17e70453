import type { IncomingMessage } from 'node:http'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { replyEarly } from '../early-reply.ts'
import { endWith, webClientOf, webRequestOf } from '../node-middleware.ts'
import { type Drainable, type MiddlewareOptions, RequestGuard } from '../request-guard.ts'
import { bodyFields, Visit, type WebReply } from '../visit.ts'
import { outageReply } from '../outage-reply.ts'

/** A plugin for Fastify. */
export type FastifyMiddleware = Drainable &
  ((instance: unknown, options: unknown, done: (error?: Error) => void) => void)

/**
 * Creates Fastify middleware for deadlines, rate limits, load shedding and health checks. It covers the
 * registering instance and its children. Throws `invalid-argument` if an option is invalid.
 */
export function createFastifyMiddleware<Native = { readonly raw: IncomingMessage }>(
  options: MiddlewareOptions<Native>,
): FastifyMiddleware {
  return fastifyMiddlewareOf(new RequestGuard(options), (request) => request as Native)
}

/** Adapts the guard to Fastify's hooks. `nativeOf` returns the request object that the user's functions get. */
export function fastifyMiddlewareOf<Native>(
  guard: RequestGuard<Native>,
  nativeOf: (request: { readonly raw: IncomingMessage }) => Native,
): FastifyMiddleware {
  const visits = new WeakMap<FastifyRequest, Visit<Native>>()

  async function handle(request: FastifyRequest, reply: FastifyReply, next: () => void): Promise<void> {
    const send = (ownReply: WebReply): void => sendReply(reply, ownReply)
    const webRequest = webRequestOf(request.raw, request)
    const visitOrReply = await guard.enter(webRequest, nativeOf(request), webClientOf(reply.raw))
    if (!(visitOrReply instanceof Visit)) return send(visitOrReply)
    const visit = visitOrReply
    appendHeaders(reply, visit.headers)
    visits.set(request, visit)
    endWith(reply.raw, visit, () => request.routeOptions.url)
    visit.run(next, (deadlineReply) => {
      if (!reply.sent && !reply.raw.headersSent && !replyEarly(reply.raw, deadlineReply)) send(deadlineReply)
    })
  }

  const plugin = (instance: unknown, _: unknown, registered: () => void): void => {
    const app = instance as FastifyInstance
    app.addHook('onRequest', (request, reply, done) => {
      handle(request, reply, () => done()).catch(done)
    })
    // Enter the request's scope again. Reading the body has lost the async context.
    app.addHook('preValidation', (request, _reply, done) => {
      const visit = visits.get(request)
      if (visit === undefined) done()
      else visit.within(done)
    })
    // The error handler runs next. Fastify's own keeps this status, and the app's may set another.
    app.addHook('onError', (_request, reply, error, done) => {
      const outage = outageReply(error)
      if (outage !== undefined) reply.code(outage.status).header('retry-after', outage.headers['retry-after'])
      done()
    })
    registered()
  }
  // Fastify would otherwise apply the hooks to the routes inside the plugin, of which there are none.
  const marks = { [Symbol.for('skip-override')]: true, [Symbol.for('fastify.display-name')]: 'althing' }
  return Object.assign(plugin, guard.drainable, marks)
}

export interface HeaderTarget {
  getHeader(name: string): unknown
  header(name: string, value: string): unknown
}

/** Adds headers to a response of Fastify or Express. It appends, since another rate limit may have set the same. */
export function appendHeaders(reply: HeaderTarget, headers: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(headers)) {
    const before = reply.getHeader(name)
    reply.header(name, before === undefined ? value : `${String(before)}, ${value}`)
  }
}

/** The parts of Fastify's reply that `sendReply` uses. */
export interface FastifyAnswer {
  readonly sent: boolean
  readonly raw: { readonly headersSent: boolean }
  removeHeader(name: string): unknown
  code(status: number): { headers(values: WebReply['headers']): { send(body: Uint8Array): unknown } }
}

/** Sends a reply, unless a response has already begun. */
export function sendReply(reply: FastifyAnswer, { status, headers, body }: WebReply): void {
  if (reply.sent || reply.raw.headersSent) return
  for (const name of bodyFields) reply.removeHeader(name)
  reply.code(status).headers(headers).send(body)
}
