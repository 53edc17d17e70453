/**
 * A deterministic state machine. The same commands in the same order give the same replies and the same state. So a
 * model uses no clock or randomness, and does not depend on its node or on when snapshots were taken.
 */
export interface Model<Command, Reply> {
  /** Applies a command and returns its reply. */
  apply(command: Command): Reply
  /** Returns a snapshot of the current state in chunks. Commands may be applied while the chunks are read. */
  snapshot(): Iterable<Uint8Array>
  /** Replaces the state. Throws `corrupt`, changing nothing, unless the chunks are a whole snapshot. */
  restore(chunks: Iterable<Uint8Array>): void
  /** Returns a hash of the state, which is equal on all replicas that have applied the same commands. */
  hash(): string
}
