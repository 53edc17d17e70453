import { restateServers, restateVersion } from '../peers/restate.ts'
import { type CounterSide, note } from './counters.ts'
import { startHttpSide } from './http-side.ts'

/**
 * A virtual object, with a key for each message. Appends load state lazily, or each would receive the whole history.
 * Counters load it eagerly, which saves a round trip, and are measured before there are messages.
 */
const service = `restate.object({
  name: 'counters',
  options: { journalRetention: 0 },
  handlers: {
    get: restate.handlers.object.shared(async (ctx) => (await ctx.get('counter'))?.count ?? 0),
    add: async (ctx) => {
      const count = ((await ctx.get('counter'))?.count ?? 0) + 1
      ctx.set('counter', { count, note: '${note}' })
      return count
    },
    append: restate.handlers.object.exclusive({ enableLazyState: true }, async (ctx, message) => {
      const length = (await ctx.get('length')) ?? 0
      ctx.set('message/' + length, message)
      ctx.set('length', length + 1)
      return 1
    }),
    length: restate.handlers.object.shared({ enableLazyState: true }, async (ctx) => (await ctx.get('length')) ?? 0),
  },
})`

export async function startRestateCounters(): Promise<CounterSide> {
  const description = `virtual objects on Restate ${restateVersion}, its log synced to this disk`
  return await startHttpSide(description, await restateServers(service))
}
