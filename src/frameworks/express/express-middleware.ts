import type { IncomingMessage } from 'node:http'
import type { Althing } from '../../blocks/althing.ts'
import { createNodeMiddleware, type NodeMiddleware } from '../node-middleware.ts'
import type { MiddlewareOptions } from '../request-guard.ts'

declare global {
  namespace Express {
    interface Request {
      /** Set by the middleware of `createMiddleware`. */
      althing: Althing
    }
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
  const withAlthing = (...given: Parameters<typeof middleware>): void => {
    const request: Native & { althing?: unknown } = given[0]
    request.althing ??= options.althing
    middleware(...given)
  }
  return Object.assign(withAlthing, middleware)
}
