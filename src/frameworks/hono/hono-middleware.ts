import type { IncomingMessage } from 'node:http'
import type { Althing } from '../../blocks/althing.ts'
import { currentScope } from '../../core/block/call-scope.ts'
import { replyEarly } from '../early-reply.ts'
import { frameworkIpOf } from '../node-middleware.ts'
import { answeringRoute, type HonoRouted } from '../../core/base/hono-route.ts'
import { splitContext } from './hono-split.ts'
import { type Drainable, type MiddlewareOptions, RequestGuard } from '../request-guard.ts'
import { bodyFields, Visit, type WebReply, type WebRequest } from '../visit.ts'
import { outageReply } from '../outage-reply.ts'

/** The parts of Hono's context that the middleware uses. */
export interface HonoContext {
  readonly req: HonoRouted & {
    readonly raw: Request
    /** Returns a request header. */
    header(name: string): string | undefined
  }
  readonly res?: { readonly status: number; readonly headers: Headers }
  readonly env: unknown
  /** Sets a response header. */
  header(name: string, value?: string, options?: { append?: boolean }): void
}

/** `new Hono<AlthingEnv>()` gives `context.var.althing` its type. */
export interface AlthingEnv {
  Variables: { althing: Althing }
}

interface HonoVariables {
  get?(name: string): unknown
  set?(name: string, value: unknown): void
}

export type HonoMiddleware = Drainable &
  ((context: HonoContext, next: () => Promise<void>) => Promise<Response | undefined>)

/**
 * Creates Hono middleware for deadlines, rate limits, load shedding and health checks. It also sets
 * `context.var.althing`. Throws `invalid-argument` if an option is invalid.
 */
export function createHonoMiddleware<Native extends HonoContext = HonoContext>(
  options: MiddlewareOptions<Native>,
): HonoMiddleware {
  const guard = new RequestGuard(options)

  const middleware = async (context: HonoContext, next: () => Promise<void>) => {
    const variables = context as HonoVariables
    if (variables.get?.('althing') === undefined) variables.set?.('althing', options.althing)
    const { signal } = context.req.raw
    const visitOrReply = await guard.enter(webRequestOf(context), context as Native, {
      connection: incomingOf(context.env)?.socket,
      onGone: (cancel) => (signal.aborted ? cancel() : signal.addEventListener('abort', cancel)),
    })
    if (!(visitOrReply instanceof Visit)) return responseOf(context, visitOrReply)
    const visit = visitOrReply
    const leave = (): void => visit.end(true)
    if (signal.aborted) leave()
    else signal.addEventListener('abort', leave, { once: true })
    const deadlineReply = Promise.withResolvers<WebReply>()
    // Whether the calling code runs inside a visit of this request whose deadline is no later than this one's.
    const isWithinDeadline = (): boolean => {
      const scope = currentScope()
      return scope instanceof Visit && scope.native === context && scope.deadlineMs <= visit.deadlineMs
    }
    // Of two middlewares with one deadline, the outer one answers.
    const handled = visit.run(
      () => next().then(() => undefined),
      isWithinDeadline() ? () => {} : deadlineReply.resolve,
    )
    // After the deadline, nothing else handles the handler's errors.
    handled.catch(() => {})
    try {
      const reply = await Promise.race([handled, deadlineReply.promise])
      if (reply !== undefined) {
        // The idempotency middleware still records the handler's answer, so the context must hold both responses.
        if (replyEarly(context, reply)) splitContext(context, isWithinDeadline, handled)
        return responseOf(context, reply)
      }
      restateOutage(context)
    } finally {
      signal.removeEventListener('abort', leave)
      visit.end(false, { status: context.res?.status, route: answeringRoute(context.req) })
    }
    for (const [name, value] of Object.entries(visit.headers)) context.header(name, value, { append: true })
    return undefined
  }
  return Object.assign(middleware, guard.drainable)
}

/** Turns the 500 of Hono's error handler into a 503 during an outage. The body stays, and so does any other status. */
function restateOutage(context: object): void {
  const failed = context as { res: Response; readonly error?: unknown }
  const outage = outageReply(failed.error)
  if (outage === undefined || failed.res.status !== 500) return
  failed.res = new Response(failed.res.body, { status: outage.status, headers: failed.res.headers })
  failed.res.headers.set('retry-after', outage.headers['retry-after'] as string)
}

export function webRequestOf({ req, env }: HonoContext): WebRequest {
  const { method, url, headers } = req.raw
  const { pathname, search } = new URL(url)
  const incoming = incomingOf(env)
  return {
    method,
    target: pathname + search,
    headers: Object.fromEntries(headers),
    remoteAddress: incoming?.socket?.remoteAddress ?? '',
    // Hono has no setting for proxies, but an Express app that mounts it may.
    frameworkIp: incoming && frameworkIpOf(incoming, incoming),
  }
}

/** The Node.js request, which @hono/node-server puts in `env`. */
function incomingOf(env: unknown): IncomingMessage | undefined {
  return (env as { readonly incoming?: IncomingMessage } | undefined)?.incoming
}

/** Builds a response, with the headers that earlier middleware has set, such as for CORS. */
export function responseOf(context: HonoContext, { status, headers, body }: WebReply): Response {
  // In Hono, the context's headers override the response's.
  for (const name of [...bodyFields, ...Object.keys(headers)]) context.header(name, undefined)
  const earlier = Object.fromEntries(context.res?.headers ?? [])
  return new Response(new Uint8Array(body), { status, headers: { ...earlier, ...headers } })
}
