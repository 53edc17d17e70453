import type { CopyReport, ShardSettings } from '../../../core/contracts/shards.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'
import type { Callback, GroupCopy } from '../../../cluster/store/group-copy.ts'
import type { StoreHost } from '../../../cluster/store/store-host.ts'

/** The model name of an ordered shard's group. */
export const shardModel = 'shard'
/** The model name of a convergent shard's group. */
export const convergentModel = 'convergent-shard'

/** The sender of a request to a shard. A replica checks its permissions synchronously, before anything else. */
export interface ShardCaller {
  /** The region that the client says it is in. */
  readonly region?: string | undefined
  /** Throws unless the caller may do what this transaction does. */
  authorize(txn: TxnMutation): void
  /** Like `authorize`, but returns the result instead of throwing. */
  may(txn: TxnMutation): boolean
  /** Throws unless the caller is an operator or a node. */
  authorizeOperator(what: string): void
}

export interface ShardCopyOptions {
  readonly world: World
  /** Returns this node's replica of group 1, where the leases and the quota live. */
  defaultStore(): StoreHost
  /** Returns the store's settings from group 1, or `undefined` while this node does not have them yet. */
  settings(): ShardSettings | undefined
}

/** A replica's keys at one moment. The replica may change while they are read. */
export interface FrozenKeys {
  readonly revision: number
  readonly kvs: Iterable<KeyValue>
}

/** A node's replica of a shard, with any kind of replication. */
export interface ShardCopy extends GroupCopy {
  /** Serves a request, which is unvalidated MessagePack data. Either throws or calls `done`. */
  ask(request: unknown, caller: ShardCaller, done: Callback<unknown>): void
  report(): CopyReport
  /** Returns the current keys, for a backup without a quorum. */
  freeze(): FrozenKeys
}

export function isShardCopy(copy: GroupCopy | undefined): copy is ShardCopy {
  return copy !== undefined && 'report' in copy
}
