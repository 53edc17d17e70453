import { refusal } from '../../../core/contracts/errors.ts'
import type { ShardMap } from '../model/shard-map.ts'
import type { SystemChange, SystemEntry, SystemStore } from '../../../cluster/node/system-store.ts'

export const shardsPrefix = '\0shards/'

/** The shard maps of all sharded stores, cached from this node's replica of group 1. */
export class ShardCatalog {
  readonly #system: SystemStore
  #byName: ReadonlyMap<string, SystemEntry<ShardMap>> | undefined
  #byShard: ReadonlyMap<number, ShardMap> | undefined

  constructor(system: SystemStore) {
    this.#system = system
    system.onChange(() => (this.#byName = this.#byShard = undefined))
  }

  /** All maps, in the order of their stores' names. */
  get all(): ShardMap[] {
    return [...this.#entries.values()].map(({ value }) => value)
  }

  find(name: string): ShardMap | undefined {
    return this.#entries.get(name)?.value
  }

  /** Returns a store's map, or throws `not-found`. */
  named(name: string): ShardMap {
    const map = this.find(name)
    if (map === undefined) throw refusal('not-found', `there is no sharded store ${name}`)
    return map
  }

  withShard(shard: number): ShardMap | undefined {
    this.#byShard ??= new Map(this.all.flatMap((map) => map.shards.map(({ id }) => [id, map])))
    return this.#byShard.get(shard)
  }

  /** Builds a compare-and-set of a store's map, with the next version. `undefined` removes the store. */
  change(name: string, map: ShardMap | undefined): SystemChange {
    const current = this.#entries.get(name)
    const value = map && { ...map, version: (current?.value.version ?? 0) + 1 }
    return { key: shardsPrefix + name, value, modRevision: current?.modRevision ?? 0 }
  }

  get #entries(): ReadonlyMap<string, SystemEntry<ShardMap>> {
    this.#byName ??= new Map(
      this.#system.list<ShardMap>(shardsPrefix).map((entry) => [entry.value.settings.name, entry]),
    )
    return this.#byName
  }
}
