import type { AlthingError } from '../../core/contracts/errors.ts'

/** A message of the shared log. All readers see the same messages. */
export interface LogMessage {
  /** The message's position in the log, starting at 1. Never reused. */
  readonly sequence: number
  /** When the server stored the message, in Unix milliseconds. Its clock may jump in either direction. */
  readonly timeMs: number
  readonly data: Uint8Array
}

export interface LogHandler {
  /** Called once the subscription to the log is established. */
  following(): void
  /** Called for each message, in log order. Purged or lost messages leave gaps in the sequence. */
  message(message: LogMessage): void
  /** Called once if the subscription fails, unless it was stopped. */
  ended(error: AlthingError): void
}

/** The state of the log according to one server, which may be stale. */
export interface LogState {
  /** An id that distinguishes this log from a deleted or recreated one of the same name. */
  readonly identity: string
  /** The sequence number of the oldest retained message, or `last + 1` if the log is empty. */
  readonly first: number
  readonly last: number
}

/** Describes a snapshot of the store, taken after applying the JetStream message numbered `sequence`. */
export interface SnapshotManifest {
  readonly format: number
  readonly id: string
  readonly sequence: number
  readonly chunks: number
  readonly bytes: number
  /** The hash of the store's state. See `StateHash`. */
  readonly hash: string
  readonly sessionsHash: string
}

/** A totally ordered log that many processes share, with storage for snapshots. JetStream implements it. */
export interface SharedLog {
  /** The maximum size of a message, in bytes. */
  readonly messageBytesMax: number
  readonly isConnected: boolean
  /** Calls `handler` when `isConnected` becomes true. Replaces any earlier handler. */
  onConnected(handler: () => void): void
  /** Returns the log's state. Rejects with `unavailable`, `permission-denied` or `not-found`. */
  state(): Promise<LogState>
  /**
   * Appends a message without retrying, and resolves with its sequence number once it is acknowledged.
   * Rejects with `no-space`, `too-large`, `unavailable`, `timeout` or `permission-denied`. The outcome is
   * `none` only if this attempt can never reach the log.
   */
  append(data: Uint8Array): Promise<number>
  /** Like `append`, but rejects with `conflict` unless the log still ends at `sequence`. */
  appendAfter?(sequence: number, data: Uint8Array): Promise<number>
  /** Subscribes to the messages starting at `from`. Returns a function that unsubscribes. */
  follow(from: number, handler: LogHandler): () => void
  /** Removes the messages up to `sequence`, which are in a snapshot. */
  purge(sequence: number): Promise<void>
  /** The newest snapshots, the newest first. */
  snapshots(): Promise<readonly SnapshotManifest[]>
  /** Yields a snapshot's chunks. Rejects with `not-found` if a newer snapshot has replaced it. */
  readSnapshot(manifest: SnapshotManifest): AsyncIterable<Uint8Array>
  /** Saves a snapshot, and resolves with whether it became the latest; only one can. Rejects like `append`. */
  saveSnapshot(
    manifest: Omit<SnapshotManifest, 'chunks' | 'bytes'>,
    chunks: Iterable<Uint8Array>,
  ): Promise<boolean>
  close(): Promise<void>
}
