/**
 * A model: a deterministic state machine. Two models that are given the same commands in the same order give the same replies and
 * reach the same state: no clock, no randomness, no dependence on when a snapshot was taken or on the node it runs on.
 */
export interface Model<Command, Reply> {
  /** Applies a command and returns its reply. */
  apply(command: Command): Reply
  /** Returns a snapshot of the current state in chunks. Commands may be applied while the chunks are read. */
  snapshot(): Iterable<Uint8Array>
  /** Replaces the state. Throws `corrupt` when the chunks are not a whole snapshot; the state is then unchanged. */
  restore(chunks: Iterable<Uint8Array>): void
  /** Returns a hash of the state, which is equal on all replicas that have applied the same commands. */
  hash(): string
}
