/** What the host of a copy asks of its machine, and what it is answered. */
import type { ByteString } from '../../core/base/bytes.ts'
import type { AlthingError } from '../../core/contracts/errors.ts'
import type { PartitionPolicy } from '../../core/contracts/shards.ts'
import type { NodeId } from '../raft/types.ts'
import type { Causes } from './causes.ts'
import type { Item, WriteId } from './entry.ts'
import type { Stamps } from './stamps.ts'

interface Terms {
  readonly key: ByteString
  /** The keys are `key <= k < end`; `null`: to the last. */
  readonly end: ByteString | null
  /** What the caller's session has written and seen of this shard. Not trusted. */
  readonly floor: Stamps
  readonly wallMs: number
  readonly onPartition: PartitionPolicy
  /** The call goes to `n` copies; a read waits for `r` and a write for `w`. With multi-primary `r` and `w` are 1. */
  readonly n: number
  readonly r: number
  readonly w: number
}

export interface ReadRequest extends Terms {
  readonly op: 'read'
  /** Of keys that are not deleted. */
  readonly limit: number
  readonly isDescending: boolean
  /** Values do not count towards the size of the answer. */
  readonly keysOnly: boolean
  readonly maxStalenessMs: number | undefined
}

interface Writing extends Terms {
  readonly keepsSiblings: boolean
  readonly after: Causes
}

/** Writes or deletes `key`. */
export interface WriteRequest extends Writing {
  readonly op: 'write'
  readonly value: Uint8Array | undefined
  /** The siblings that the caller has read. Absent: a put replaces the version that a read shows, and a delete all. */
  readonly replaces: readonly WriteId[] | undefined
}

/** Deletes the first keys of a range. */
export interface ClearRequest extends Writing {
  readonly op: 'clear'
}

export type Request = ReadRequest | WriteRequest | ClearRequest

export interface Outcome {
  /** A read: what it found, with the deleted keys between. A write: what was there before. */
  readonly items: readonly Item[]
  /** Keys in the range that are not deleted; of a write, before it. */
  readonly count: number
  /** There are keys after `items`. */
  readonly more: boolean
  /** Of the last write that it made, or else the copy's clock. */
  readonly stamp: number
  /** What the session has seen now, once it has forgotten the writers in `forget`. */
  readonly floor: Stamps
  /** The causes of what a read has found. */
  readonly after: Causes
  /** Writers that have left, or whose stamp in the session's floor was never given out. */
  readonly forget: readonly NodeId[]
}

export type Answer = Outcome | { readonly error: AlthingError }
