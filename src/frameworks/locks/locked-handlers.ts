// Express and Fastify do not tell middleware when a handler has ended, so there the lock wraps the handler.
import type { IncomingMessage, ServerResponse } from 'node:http'
import { replaceResponse } from '../../blocks/cache/http/response-capture.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { Lock } from '../../blocks/locks/lock-types.ts'
import { type FastifyAnswer, sendReply } from '../fastify/fastify-plugin.ts'
import { type HonoContext, responseOf } from '../hono/hono-middleware.ts'
import { lockReply, RouteLock, type RouteLockOptions } from './route-lock.ts'

/**
 * Wraps a route handler in a distributed lock, which is held until the handler's promise settles. Throws
 * `invalid-argument` or `missing-guarantee`.
 */
export function withExpressLock<Request extends IncomingMessage, Response extends ServerResponse>(
  options: RouteLockOptions<Request>,
  handler: (request: Request, response: Response, lock: Lock) => unknown,
): (request: Request, response: Response, next: (error?: unknown) => void) => void {
  const route = routeLockOf(options, handler)
  return (request, response, next) => {
    route
      .run(request, (lock) => handler(request, response, lock))
      .then((end) => {
        if ('error' in end && !response.headersSent) replaceResponse(response, lockReply(end))
      })
      .catch(next)
  }
}

/**
 * Wraps a route handler in a distributed lock, which is held until the handler's promise settles. Throws
 * `invalid-argument` or `missing-guarantee`.
 */
export function withFastifyLock<Request, Reply, Result>(
  options: RouteLockOptions<Request>,
  handler: (request: Request, reply: Reply, lock: Lock) => Result | Promise<Result>,
): (request: Request, reply: Reply) => Promise<Result> {
  const route = routeLockOf(options, handler)
  return async function (this: unknown, request, reply) {
    const end = await route.run(request, (lock) => handler.call(this, request, reply, lock))
    if ('value' in end) return end.value
    sendReply(reply as FastifyAnswer, lockReply(end))
    // Fastify's way to say that the handler has answered by itself.
    return reply as unknown as Result
  }
}

/**
 * Wraps a route handler in a distributed lock, which is held until the handler's promise settles. Throws
 * `invalid-argument` or `missing-guarantee`.
 */
export function withHonoLock<Context extends HonoContext>(
  options: RouteLockOptions<Context>,
  handler: (context: Context, lock: Lock) => Response | Promise<Response>,
): (context: Context) => Promise<Response> {
  const route = routeLockOf(options, handler)
  return async (context) => {
    const end = await route.run(context, (lock) => handler(context, lock))
    return 'value' in end ? end.value : responseOf(context, lockReply(end))
  }
}

function routeLockOf<Native>(options: RouteLockOptions<Native>, handler: unknown): RouteLock<Native> {
  if (typeof handler !== 'function') throw invalidArgument('handler', handler, 'a function')
  return new RouteLock(options)
}
