import type { HttpPlugin } from '../../../server/http/http-plugin.ts'
import { type ElectionOverview, listElections } from '../election-overview.ts'

declare module '../../../server/http/http-plugin.ts' {
  interface LiveParts {
    readonly elections: readonly ElectionOverview[] | null
  }
}

export const plugin: HttpPlugin = {
  live: (context) => async (part) => ({
    elections: await part('elections', (options) => listElections(context.store, options)),
  }),
}
