import type { IncomingMessage } from 'node:http'
import type { FastifyInstance } from 'fastify'
import { unfinishedText } from '../../core/block/shutdown-budget.ts'
import type { Althing } from '../../blocks/althing.ts'
import { incompleteShutdown } from '../shutdown/shutdown-steps.ts'
import { createFastifyMiddleware, type FastifyMiddleware } from './fastify-plugin.ts'
import { drainMs, type MiddlewareOptions } from '../request-guard.ts'

declare module 'fastify' {
  interface FastifyInstance {
    /** Set by the plugin of `createPlugin`. */
    althing: Althing
  }
}

/**
 * Creates a Fastify plugin that installs the middleware, sets `app.althing`, and drains workers on
 * `app.close()`. Register it once. Throws `invalid-argument` if an option is invalid.
 */
export function createFastifyPlugin<Native = { readonly raw: IncomingMessage }>(
  options: Omit<MiddlewareOptions<Native>, 'althing'> & { readonly althing: Althing },
): FastifyMiddleware {
  const middleware = createFastifyMiddleware(options)
  const { althing } = options
  const plugin = (instance: unknown, given: unknown, done: (error?: Error) => void): void => {
    const app = instance as FastifyInstance
    app.decorate('althing', althing)
    // `preClose` runs before the `onClose` hooks, which close the databases that jobs need.
    app.addHook('preClose', async () => {
      // `shutdown` has already drained the jobs.
      if (althing.isLeaving) return
      const report = await althing.drain({ grace: drainMs }).catch(() => undefined)
      for (const work of report?.unfinished ?? [])
        althing.world.logger.log('error', incompleteShutdown, { problem: unfinishedText(work) })
    })
    middleware(instance, given, done)
  }
  return Object.assign(plugin, middleware)
}
