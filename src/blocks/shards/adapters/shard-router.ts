import { detached } from '../../../core/base/async-context.ts'
import type { ByteString } from '../../../core/base/bytes.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { ShardSettings } from '../../../core/contracts/shards.ts'
import type { CallOptions, KeyRange } from '../../../core/contracts/store.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import type { ShardLink } from './shard-link.ts'
import { positionOf } from '../model/division.ts'
import { ShardFinder, type ShardMap } from '../model/shard-map.ts'

/** A client's map of one sharded store. If it is stale, a shard rejects the request, and the client refreshes it. */
export class ShardRouter {
  readonly link: ShardLink
  #finder: ShardFinder
  #refreshing: Promise<void> | undefined

  constructor(link: ShardLink, map: ShardMap) {
    this.link = link
    this.#finder = new ShardFinder(map)
  }

  get finder(): ShardFinder {
    return this.#finder
  }

  get map(): ShardMap {
    return this.#finder.map
  }

  get settings(): ShardSettings {
    return this.map.settings
  }

  shardOf(key: ByteString): number {
    return this.#finder.at(positionOf(this.settings.by, key)).id
  }

  shardsOf(range: KeyRange): readonly number[] {
    return this.#finder.of(range).map(({ id }) => id)
  }

  /** Fetches a newer map, if any. Concurrent calls share a request. Rejects with `not-found` for a removed store. */
  async refresh({ signal }: CallOptions = {}): Promise<void> {
    this.#refreshing ??= detached(() => this.#fetch(this.map.version + 1)).finally(
      () => (this.#refreshing = undefined),
    )
    await untilAborted(this.#refreshing, signal)
  }

  /** Fetches the latest map. */
  catchUp(options: CallOptions): Promise<void> {
    return this.#fetch(Number.MAX_SAFE_INTEGER, options)
  }

  async #fetch(version: number, options?: CallOptions): Promise<void> {
    const { id, settings } = this.map
    const { map } = await this.link.map(settings.name, version, options)
    if (map.id !== id)
      throw refusal(
        'not-found',
        `the sharded store ${settings.name} was removed: if it was recreated, open it again`,
      )
    if (map.version > this.map.version) this.#finder = new ShardFinder(map)
  }
}
