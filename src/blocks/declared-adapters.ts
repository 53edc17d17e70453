import { declared } from './declared.ts'
import type { EngineAdapters } from '../engines/engine-adapters.ts'
import { type ReservedKeys, reserveShareBy } from '../core/contracts/store-reserve.ts'
import type { World } from '../core/contracts/world.ts'
import type { Store } from '../core/contracts/store.ts'
import { noAdapter } from '../cluster/client/client-adapters.ts'
import type { ClusterStoreOptions } from '../cluster/client/cluster-client.ts'

/** Of all blocks, and of the notices of accepted weaknesses, which any block can leave. */
export const reservedKeys: readonly ReservedKeys[] = [
  ...Object.values(declared('reserve')),
  { upkeep: ['accepted/'] },
]

const reserveShare = reserveShareBy(reservedKeys)

/** The adapters of all blocks, for any engine. */
export function declaredAdapters(): EngineAdapters {
  const adapters = Object.values(declared('adapters')).map((load) => load())
  return Object.assign({ reserveShare }, ...adapters) as EngineAdapters
}

/** Opens the store of `althing://...?shards=NAME`, through the block that provides it. Rejects with `not-found` if there is none. */
export function openExistingShards(world: World, options: ClusterStoreOptions, name: string): Promise<Store> {
  const adapters = declaredAdapters()
  const opening = adapters.shardedStore?.(world, { ...options, shards: { name }, mustExist: true }, adapters)
  return opening ?? noAdapter('shards')
}
