import type { Entry, NodeId } from '../../protocols/raft/types.ts'

/** A command that is in the log for good. */
export type CommittedCommand = Pick<Entry, 'index' | 'data'>

/** Streamed only to a model with {@link GroupModel.load}. */
export type SnapshotChunks = readonly Uint8Array[] | AsyncIterable<Uint8Array>

/** What a group replicates: a model behind the bytes of its commands. */
export interface GroupModel {
  /** Applies a committed command, synchronously. `hint` is what `propose` was given for this entry, on the node that proposed it. */
  apply(entry: CommittedCommand, hint: unknown): unknown
  /**
   * Starts to read what these commands need from disk, and resolves when they can be applied without waiting for it. They may be applied sooner.
   * `hints` has a place for each entry; the model may fill the empty ones.
   */
  readonly prefetch?:
    | ((entries: readonly CommittedCommand[], hints: unknown[]) => Promise<unknown> | undefined)
    | undefined
  /** The state as it is now, frozen. */
  snapshot(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>
  /** The last {@link snapshot} is durable. */
  snapshotSaved?(): void
  /** Asks for a snapshot before the log does. */
  isSnapshotDue?(): boolean
  /** Where the snapshot file is of use to this member only: the whole state as it is now, frozen, for a peer. */
  wholeState?(): Iterable<Uint8Array> | undefined
  /** About how large the state is. A large one is written less often, and more slowly. */
  stateBytes?(): number
  /**
   * For a model whose snapshots refer to files of its own: gets from the leader what that one's snapshot refers to. The snapshot becomes this member's only when this has resolved.
   * After a rejection the leader sends it again.
   */
  prepare?(from: NodeId): Promise<void>
  /**
   * Takes on the state of a snapshot, in place of its own. Where it gives back a generator the work is done in its steps, of about a millisecond each, between which
   * the loop goes on; nothing is applied until it has ended, and what is read meanwhile is the former state or the new one.
   */
  restore(chunks: Iterable<Uint8Array>): void | Generator<void>
  /** Used in place of {@link restore}, by a model whose snapshots may not fit in memory. */
  readonly load?: ((chunks: AsyncIterable<Uint8Array>) => Promise<void>) | undefined
}
