import { type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import {
  followRange,
  type RangeFollowerOptions,
  type RangeState,
} from '../../../core/block/range-follower.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { partitionOf, placementKeys } from '../../../core/block/actor-placement.ts'

export type OwnerMapParts = Pick<RangeFollowerOptions, 'store' | 'world'>

const retryMs = 1_000

/**
 * Follows which service instance hosts each partition of an actor type. It may lag, so it is only a hint for
 * routing. It does not read the hosts' records, which hold their secrets.
 */
export class OwnerMap {
  readonly #parts: OwnerMapParts
  readonly #name: string
  readonly #closing = new AbortController()
  #partitions: number | undefined
  #instances = new Map<number, string | undefined>()

  constructor(parts: OwnerMapParts, name: string) {
    this.#parts = parts
    this.#name = name
    const { kind, owners } = placementKeys(name)
    void this.#follow({ key: kind, end: `${kind}\0` }, ({ kvs }) => {
      const kv = kvs.get(kind)
      this.#partitions = kv && objectFromBytes<{ partitions: number }>(kv.value)?.partitions
    })
    void this.#follow(prefixRange(owners), ({ kvs }) => {
      this.#instances = new Map()
      for (const [key, { value }] of kvs) {
        const partition = Number(key.slice(owners.length))
        this.#instances.set(partition, objectFromBytes<{ instance: string }>(value)?.instance)
      }
    })
  }

  /** Undefined if the actor has no owner, or its owner named no instance. */
  instanceOf(id: string): string | undefined {
    return this.#partitions === undefined ? undefined : this.#instances.get(partitionOf(id, this.#partitions))
  }

  close(): void {
    this.#closing.abort()
  }

  async #follow(range: KeySpan, onState: (state: RangeState) => void): Promise<void> {
    const { store, world } = this.#parts
    const { signal } = this.#closing
    while (!signal.aborted) {
      try {
        await followRange({ store, world, range, signal, onState })
      } catch (error) {
        if (isAlthingError(error, 'closed')) return
        const message = 'could not read the owners of actors, so their requests may take an extra hop'
        await loopFailed(world, signal, message, error, { actors: this.#name })
        await pause(world, retryMs, signal)
      }
    }
  }
}
