import { processWorld } from '../../world/process-world.ts'
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { createHttpCache, type HttpCache, type HttpCacheOptions } from '../../blocks/cache/http/http-cache.ts'

export interface FastifyHttpCache extends HttpCache {
  /**
   * The Fastify hook that serves cached responses. Register it with `app.addHook('onRequest', cache.hook)`,
   * or as a route's `onRequest`. Later hooks do not run on a cache hit.
   */
  readonly hook: (
    request: { readonly raw: IncomingMessage },
    reply: { readonly raw: ServerResponse; getHeaders(): OutgoingHttpHeaders | object },
    done: () => void,
  ) => void
}

/** Creates an HTTP response cache. Throws `invalid-argument` if an option is invalid. */
export function createFastifyHttpCache(options: Partial<HttpCacheOptions> = {}): FastifyHttpCache {
  const cache = createHttpCache({ ...options, world: options.world ?? processWorld() })
  const hook: FastifyHttpCache['hook'] = (request, reply, done) => {
    // Fastify holds back the headers of earlier hooks, such as CORS. The cache must see that they are per client.
    for (const [name, value] of Object.entries(reply.getHeaders()))
      if (value !== undefined) reply.raw.setHeader(name, value)
    cache.middleware(request.raw, reply.raw, done)
  }
  return Object.assign(cache, { hook })
}
