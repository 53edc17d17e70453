import type { HttpPlugin } from '../../../server/http/http-plugin.ts'
import { SemaphoreOverview } from '../semaphore-overview.ts'
import type { SemaphoreExplanation } from '../semaphore-types.ts'

declare module '../../../server/http/http-plugin.ts' {
  interface LiveParts {
    readonly semaphores: readonly SemaphoreExplanation[] | null
  }
}

export const plugin: HttpPlugin = {
  live: ({ store, world }) => {
    const overview = new SemaphoreOverview(store, world)
    return async (part) => ({ semaphores: await part('semaphores', (options) => overview.list(options)) })
  },
}
