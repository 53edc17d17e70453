import type { HttpPlugin } from '../../../server/http/http-plugin.ts'
import { LockOverview } from '../lock-overview.ts'
import type { LockExplanation } from '../lock-types.ts'

declare module '../../../server/http/http-plugin.ts' {
  interface LiveParts {
    readonly locks: readonly LockExplanation[] | null
  }
}

export const plugin: HttpPlugin = {
  live: ({ store, world }) => {
    const overview = new LockOverview(store, world)
    return async (part) => ({ locks: await part('locks', (options) => overview.list(options)) })
  },
}
