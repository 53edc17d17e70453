// The requests that a node passes to its replica of a leaderless group, and their answers.

/** The fields that all requests have. */
import type { ByteString } from '../../core/base/bytes.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import type { PartitionPolicy } from '../../core/contracts/shards.ts'
import type { NodeId } from '../raft/types.ts'
import type { Causes } from './causes.ts'
import type { Item, WriteId } from './entry.ts'
import type { Stamps } from './stamps.ts'

interface BaseRequest {
  readonly key: ByteString
  /** The request covers `key <= k < end`. `null` means no upper bound. */
  readonly end: ByteString | null
  /** The writes in this shard that the caller's session has made or seen. It comes from the client, untrusted. */
  readonly floor: Stamps
  readonly wallMs: number
  readonly onPartition: PartitionPolicy
  /** The call goes to `n` replicas. A read waits for `r`, and a write for `w`; both are 1 in multi-primary groups. */
  readonly n: number
  readonly r: number
  readonly w: number
}

export interface ReadRequest extends BaseRequest {
  readonly op: 'read'
  /** The most live keys to return. */
  readonly limit: number
  readonly isDescending: boolean
  /** Values do not count towards the size of the answer. */
  readonly keysOnly: boolean
  readonly maxStalenessMs: number | undefined
}

interface MutatingRequest extends BaseRequest {
  readonly keepsSiblings: boolean
  readonly after: Causes
}

/** Writes or deletes `key`. */
export interface WriteRequest extends MutatingRequest {
  readonly op: 'write'
  readonly value: Uint8Array | undefined
  /** The siblings that the caller has read. If absent, a put replaces the newest version, and a delete all of them. */
  readonly replaces: readonly WriteId[] | undefined
}

/** Deletes the first keys of a range. */
export interface ClearRequest extends MutatingRequest {
  readonly op: 'clear'
}

export type Request = ReadRequest | WriteRequest | ClearRequest

export interface Outcome {
  /** For a read, the entries found, including tombstones. For a write, the previous entries. */
  readonly items: readonly Item[]
  /** The number of live keys in the range, before any write. */
  readonly count: number
  /** Whether more keys follow `items`. */
  readonly more: boolean
  /** The stamp of the call's last write, or else the replica's clock. */
  readonly stamp: number
  /** The stamps to add to the session's floor, after it has dropped the writers in `forget`. */
  readonly floor: Stamps
  /** The causes of the versions that a read found. */
  readonly after: Causes
  /** The writers that have left, or whose stamp in the session's floor was never issued. */
  readonly forget: readonly NodeId[]
}

export type Answer = Outcome | { readonly error: AlthingError }
