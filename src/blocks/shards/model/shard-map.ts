import { firstWhere } from '../../../core/base/first-where.ts'
import type { Replication, ShardSettings, ShardTransfer } from '../../../core/contracts/shards.ts'
import type { KeyRange } from '../../../core/contracts/store.ts'
import { onePositionOf, positionOf } from './division.ts'
import { intervalsOf, type Position, type Spans, union, without } from './spans.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'

export interface MappedShard {
  /** The ID of the shard's replication group. */
  readonly id: number
  readonly replication: Replication
  /** The key ranges that the shard owns. Empty before its first transfer, and after it is merged away. */
  readonly spans: Spans
  /** The ID of the last transfer that changed `spans`, or 0. Shards use it to reject stale routing. */
  readonly epoch: number
  /** The revision after which no keys have moved into this shard. */
  readonly since: number
}

export interface Transfer extends ShardTransfer {
  /** The transfer's sequence number, from 1. */
  readonly id: number
  readonly spans: Spans
}

/**
 * The layout of a sharded store: which shard owns which keys. Every key belongs to exactly one shard. It is
 * stored as JSON under `\0shards/NAME` in the cluster's default store.
 */
export interface ShardMap {
  readonly settings: ShardSettings
  /** The ID of the store's first shard. It tells the store from a later one with the same name. */
  readonly id: number
  readonly version: number
  readonly shards: readonly MappedShard[]
  /** Unfinished key transfers, in order. Each is listed until its source shard has dropped the keys. */
  readonly transfers: readonly Transfer[]
  /** The number of transfers that have changed which shard owns which keys. */
  readonly handovers: number
  /** The history may be incomplete up to this revision, because a shard that held some of it no longer exists. */
  readonly forgottenRevision: number
}

export function shardIn(map: ShardMap, id: number): MappedShard | undefined {
  return map.shards.find((shard) => shard.id === id)
}

/** Returns the map after a transfer's target has taken over its spans at `revision`. */
export function handedOver(map: ShardMap, { id, from, to, spans }: Transfer, revision: number): ShardMap {
  const shards = map.shards.map((shard) => {
    if (shard.id === from) return { ...shard, spans: without(shard.spans, spans), epoch: id }
    if (shard.id === to)
      return { ...shard, spans: union(shard.spans, spans), epoch: id, since: Math.max(shard.since, revision) }
    return shard
  })
  return { ...map, shards, handovers: map.handovers + 1 }
}

/** Finds the shards that own keys, in one version of a map. */
export class ShardFinder {
  readonly map: ShardMap
  readonly #starts: readonly Position[]
  readonly #owners: readonly MappedShard[]

  constructor(map: ShardMap) {
    this.map = map
    const pieces = map.shards
      .flatMap((shard) => intervalsOf(shard.spans).map(({ from }) => ({ from, shard })))
      .sort((a, b) => (a.from < b.from ? -1 : 1))
    this.#starts = pieces.map(({ from }) => from)
    this.#owners = pieces.map(({ shard }) => shard)
  }

  at(position: Position): MappedShard {
    return this.#owners[this.#indexOf(position)] as MappedShard
  }

  /** Returns the shards that may hold a key of the range, in the order of their ids. */
  of(range: KeyRange): readonly MappedShard[] {
    const { by } = this.map.settings
    const position = onePositionOf(by, range)
    if (position !== undefined) return [this.at(position)]
    if (by !== 'range') return this.map.shards.filter(({ spans }) => spans.length > 0)
    const first = this.#indexOf(positionOf(by, range.key))
    const { end } = range
    const starts = this.#starts
    const last = firstWhere(starts.length, (i) => typeof end === 'string' && (starts[i] as Position) >= end)
    return [...new Set(this.#owners.slice(first, last))].sort((a, b) => a.id - b.id)
  }

  #indexOf(position: Position): number {
    return firstWhere(this.#starts.length, (i) => (this.#starts[i] as Position) > position) - 1
  }
}

/** One shard's part of a transaction. */
export interface TxnPart {
  readonly shard: MappedShard
  readonly txn: TxnMutation
}
