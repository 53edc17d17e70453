import type { Entry, NodeId } from '../../protocols/raft/types.ts'

/** A committed command and its log index. */
export type CommittedCommand = Pick<Entry, 'index' | 'data'>

/** A snapshot's content. It is streamed only to a model that has {@link GroupModel.load}. */
export type SnapshotChunks = readonly Uint8Array[] | AsyncIterable<Uint8Array>

/** The state machine that a group replicates. */
export interface GroupModel {
  /** Applies a committed command synchronously. On the node that proposed it, `hint` is the one given to `propose`. */
  apply(entry: CommittedCommand, hint: unknown): unknown
  /**
   * Preloads the data that these commands need from disk. They may be applied before it resolves. `hints` has
   * one slot per entry, and the model may fill the empty ones.
   */
  readonly prefetch?:
    | ((entries: readonly CommittedCommand[], hints: unknown[]) => Promise<unknown> | undefined)
    | undefined
  /**
   * Returns true while nobody reads or watches this replica. A busy Raft leader may then update it as rarely as
   * every 100 ms. Default: false.
   */
  mayLag?(): boolean
  /** Returns a point-in-time snapshot of the state, in chunks. */
  snapshot(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>
  /** Called once the last {@link snapshot} is durable. */
  snapshotSaved?(): void
  /** Returns true to request a snapshot before the log reaches its size limit. */
  isSnapshotDue?(): boolean
  /** Returns the full state to send to a peer, for models whose snapshot files are only usable locally. */
  wholeState?(): Iterable<Uint8Array> | undefined
  /** Returns the approximate size of the state. Large states are snapshotted less often, and more slowly. */
  stateBytes?(): number
  /**
   * Fetches the files that the leader's snapshot refers to, before it is installed. If this rejects, the
   * leader sends the snapshot again.
   */
  prepare?(from: NodeId): Promise<void>
  /**
   * Replaces the state with a snapshot. Return a generator to work in steps of about a millisecond without
   * blocking the event loop. No commands are applied meanwhile, and reads must see either the old state or
   * the new one.
   */
  restore(chunks: Iterable<Uint8Array>): void | Generator<void>
  /** Used in place of {@link restore}, by a model whose snapshots may not fit in memory. */
  readonly load?: ((chunks: AsyncIterable<Uint8Array>) => Promise<void>) | undefined
}
