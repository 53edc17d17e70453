import type { Entry, NodeId } from '../../protocols/raft/types.ts'

/** A command that is in the log for good. */
export type CommittedCommand = Pick<Entry, 'index' | 'data'>

/** What a group replicates: a model behind the bytes of its commands. */
export interface GroupModel {
  /** Applies a committed command, synchronously. `hint` is what `propose` was given for this entry, on the node that proposed it. */
  apply(entry: CommittedCommand, hint: unknown): unknown
  /** The state as it is now, frozen. */
  snapshot(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>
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
}
