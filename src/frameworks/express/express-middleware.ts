import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Althing } from '../../blocks/althing.ts'
import { createNodeMiddleware, type NodeMiddleware } from '../node-middleware.ts'
import type { MiddlewareOptions } from '../request-guard.ts'
import { replaceResponse } from '../../blocks/cache/http/response-capture.ts'
import { outageReply } from '../outage-reply.ts'
import { bodyFields } from '../visit.ts'

declare global {
  namespace Express {
    interface Request {
      /** Set by the middleware of `createMiddleware`. */
      althing: Althing
    }
  }
}

interface ExpressApp {
  readonly parent?: ExpressApp
  use?(handler: unknown): unknown
}

/**
 * Creates an Express error handler that answers 503 with `Retry-After` to an outage or overload, and passes other
 * errors on. The middleware adds one after all of yours, so you need this only before a handler that answers every
 * error.
 * @param _options Has no effect, so you can leave it out.
 */
export function createOutageHandler(_options?: {
  readonly althing: Pick<Althing, 'world'>
}): (
  error: unknown,
  request: IncomingMessage,
  response: ServerResponse,
  next: (error?: unknown) => void,
) => void {
  return (error, _request, response, next) => {
    const reply = response.headersSent ? undefined : outageReply(error)
    if (reply === undefined) return next(error)
    for (const name of bodyFields) response.removeHeader(name)
    replaceResponse(response, reply)
  }
}

/**
 * Creates Express middleware for deadlines, rate limits, load shedding and health checks. It also sets
 * `request.althing`. Throws `invalid-argument` if an option is invalid.
 */
export function createExpressMiddleware<Native extends IncomingMessage = IncomingMessage>(
  options: MiddlewareOptions<Native>,
): NodeMiddleware<Native> {
  const middleware = createNodeMiddleware(options)
  let hasOutageHandler = false
  const withAlthing = (...given: Parameters<typeof middleware>): void => {
    const request: Native & { althing?: unknown; app?: ExpressApp } = given[0]
    request.althing ??= options.althing
    if (!hasOutageHandler) {
      hasOutageHandler = true
      // The first request adds the outage handler to the outermost app, after all of the app's own error handlers.
      let { app } = request
      while (app?.parent !== undefined) app = app.parent
      app?.use?.(createOutageHandler())
    }
    middleware(...given)
  }
  return Object.assign(withAlthing, middleware)
}
