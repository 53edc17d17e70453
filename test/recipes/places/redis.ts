import type { Guarantee } from '../../../src/core/block/guarantees.ts'
import { RedisServer, urlAt } from '../../engines/servers/redis-server.ts'
import type { Engine } from '../place.ts'
import { slack } from '../../engines/slack.ts'
import { proxiedLink } from '../proxied-link.ts'
import { openRedisStore } from '../../../src/blocks/open-outside-stores.ts'

export interface RedisSetUp {
  /** Default: each write is synced. */
  readonly settings?: Readonly<Record<string, string>>
  readonly accept: readonly Guarantee[]
}

/** Each store has keys of its own on one server. */
export async function startRedis({ settings, accept }: RedisSetUp): Promise<Engine> {
  const server = await RedisServer.start(settings)
  return {
    accept,
    place: (number) =>
      Promise.resolve({
        link: () =>
          proxiedLink(server.address, (world, address) =>
            openRedisStore(world, {
              url: urlAt(address),
              prefix: `recipes_${number}`,
              timeoutMs: 5_000 * slack,
            }),
          ),
      }),
    close: () => server.stop(),
  }
}
