import type { CopyReport, ShardSettings } from '../../../core/contracts/shards.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'
import type { Callback, GroupCopy } from '../../../cluster/store/group-copy.ts'
import type { StoreHost } from '../../../cluster/store/store-host.ts'

/** The name of what the group of an ordered shard holds. */
export const shardModel = 'shard'
/** The same for a convergent one. */
export const convergentModel = 'convergent-shard'

/** Who asks a shard, as the connection knows it. A copy checks the rights at once, before it does anything. */
export interface ShardCaller {
  /** Where the client says that it is. */
  readonly region?: string | undefined
  /** Throws unless the caller may do what this transaction does. */
  authorize(txn: TxnMutation): void
  /** The same as a question. */
  may(txn: TxnMutation): boolean
  /** Throws unless the caller is an operator or a node. */
  authorizeOperator(what: string): void
}

export interface ShardCopyOptions {
  readonly world: World
  /** This node's copy of group 1, where the leases and the quota live. */
  home(): StoreHost
  /** As this node's copy of group 1 says; `undefined` while that is behind. */
  settings(): ShardSettings | undefined
}

/** The keys that a copy had at one moment. The copy may go on while they are read. */
export interface FrozenKeys {
  readonly revision: number
  readonly kvs: Iterable<KeyValue>
}

/** A node's copy of a shard, of any style. */
export interface ShardCopy extends GroupCopy {
  /** `request` is MessagePack data from the wire, not yet checked. Throws, or calls `done`. */
  ask(request: unknown, caller: ShardCaller, done: Callback<unknown>): void
  report(): CopyReport
  /** For a backup without a quorum. */
  freeze(): FrozenKeys
}

export function isShardCopy(copy: GroupCopy | undefined): copy is ShardCopy {
  return copy !== undefined && 'report' in copy
}
