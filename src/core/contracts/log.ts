import type { CallOptions } from './store.ts'

/**
 * The low-level log: topics with numbered partitions, each an ordered list of records, as in Kafka.
 * Producers, consumer groups and transactions are built on top of it. {@link LogCapabilities} lists the
 * differences between engines.
 *
 * Methods reject with an `AlthingError`, whose `outcome` is set for writes. Bad arguments fail with
 * `invalid-argument` or `too-large` before anything changes, and a missing topic or partition with
 * `not-found`. Calls accept `signal` and `timeoutMs`.
 */
export interface Log {
  /** The engine's guarantees and features. */
  readonly capabilities: LogCapabilities
  /** Returns the `waitMs` for a consumer's next read of an idle partition, in milliseconds. Default: 5,000. */
  idleWaitMs?(): number
  /** Names the server, if the log is not the store's own. For internal use by the blocks. */
  readonly place?: string
  /** @internal The kind of server behind `place`, such as `kafka`. */
  readonly engine?: string
  /** @internal Present in a separate log that is not `shared`. */
  notes?(id: string): LogNotes
  /** Returns a value that changes when the server may have lost records. Readers then check their position. */
  continuity?(): string
  /**
   * Creates a topic, or updates its settings. Rejects with `conflict` if it exists with a different number of
   * partitions.
   */
  create(topic: TopicSettings, options?: CallOptions): Promise<void>
  /** All topics, in the order of their names. */
  topics(options?: CallOptions): Promise<readonly TopicSettings[]>
  /** Deletes a topic and its records. A new topic with the same name starts at offset 0. */
  remove(topic: string, options?: CallOptions): Promise<void>
  /** Adds the records to the end of the partition, all or none, at consecutive offsets. */
  append(to: Partition, request: AppendRequest, options?: CallOptions): Promise<AppendReply>
  /**
   * Reads committed records in order, starting at an offset. It skips aborted transactions, and stops at the
   * high watermark or the first open transaction.
   * @throws `compacted` if the offset is before `details.start`, or `future-revision` if it is past the high
   * watermark.
   */
  read(from: Partition, request: ReadRequest, options?: CallOptions): Promise<ReadReply>
  /** Returns a partition's offsets and open transactions. */
  state(of: Partition, options?: CallOptions): Promise<PartitionState>
  /** Returns the offset of the first record at or after `timeMs`, or the high watermark if there is none. */
  offsetAt(of: Partition, timeMs: number, options?: CallOptions): Promise<number>
  /** Deletes the records before `offset`, if any. Rejects with `future-revision` past the high watermark. */
  trim(of: Partition, offset: number, options?: CallOptions): Promise<void>
  /**
   * Commits or aborts a producer's transaction in this partition by writing a marker. Later appends in that
   * transaction fail with `stale-token`, and later markers are ignored. Available if
   * `capabilities.transactions` is `'markers'`.
   */
  endTransaction?(of: Partition, marker: TransactionMarker, options?: CallOptions): Promise<void>
  /** The engine's own transactions. Available if `capabilities.transactions` is `'native'`. */
  readonly native?: NativeTransactions
  /** Extra operations for engines whose topics are also managed by other clients and tools. */
  readonly shared?: SharedTopics
  /** Closes the client. Calls in flight reject with `closed`. Idempotent. */
  close(): Promise<void>
}

/** The guarantees and features of a log engine. */
export interface LogCapabilities {
  /**
   * How durably records are stored before `acks: 'quorum'` is acknowledged. `'buffered'` means that the
   * servers sync their disks later.
   */
  readonly durability: 'memory' | 'buffered' | 'disk' | 'quorum-disk'
  /**
   * True if appends with the same {@link ProducerStamp} are deduplicated. Without `fencing`, this covers only
   * retries through the same `Log` object.
   */
  readonly idempotence: boolean
  /** Whether the log rejects appends with an outdated producer epoch or sequence number. */
  readonly fencing: boolean
  /**
   * How transactions work: `'markers'` uses {@link Log.endTransaction} with the decision kept in a store, and
   * `'native'` uses {@link Log.native}.
   */
  readonly transactions: 'markers' | 'native' | 'none'
  /** Whether the engine supports {@link TopicSettings.compact}. */
  readonly compaction: boolean
  /** Whether the engine supports {@link TopicSettings.retentionBytes}. */
  readonly retentionBySize: boolean
  /** Whether the engine supports {@link AppendRequest.original}. */
  readonly restoresOffsets: boolean
  /** Whether topic names may differ only in `.` and `_` (default true). If not, the second is a `conflict`. */
  readonly similarNames?: boolean
}

/** A topic's configuration. Settings that the engine does not support fail with `missing-guarantee`. */
export interface TopicSettings {
  /** The topic's name: 1 to 200 ASCII letters, digits, `.`, `_` or `-`, starting with a letter or digit. */
  readonly name: string
  readonly partitions: number
  /** Records older than this many milliseconds are eventually deleted. Default: no limit. */
  readonly retentionMs?: number
  /** When a partition exceeds this many bytes, its oldest records are eventually deleted. Default: no limit. */
  readonly retentionBytes?: number
  /**
   * Enables log compaction, which eventually keeps only the latest record of each key. Every record then
   * needs a key. A record without a value is a tombstone, and is removed after a day. Offsets do not change.
   */
  readonly compact?: boolean
}

export interface Partition {
  readonly topic: string
  /** The partition number, starting at 0. */
  readonly partition: number
}

export interface NewRecord {
  readonly key?: Uint8Array
  /** The record's value. In a compacted topic, an absent value deletes the key; an empty one does not. */
  readonly value?: Uint8Array
  readonly headers?: Readonly<Record<string, string>>
}

export interface LogRecord extends NewRecord {
  /** The record's position in its partition. Offsets start at 0, and may have gaps. */
  readonly offset: number
  /** When it was appended, in milliseconds since 1970. */
  readonly timeMs: number
}

/**
 * When an append is acknowledged: once it is as durable as the engine allows (`'quorum'`), once one server
 * has it (`'leader'`), or as soon as it is sent (`'none'`).
 */
export type Acks = 'none' | 'leader' | 'quorum'

/**
 * Identifies an append for deduplication. Repeating a producer's last stamp returns the original reply, and a
 * lower epoch or sequence fails with `stale-token`. Keep one append in flight per partition. Sequences may
 * have gaps.
 */
export interface ProducerStamp {
  /** The producer's id, of at most 200 characters. */
  readonly id: string
  readonly epoch: number
  readonly sequence: number
}

export interface AppendRequest {
  /** At least one record. Do not modify the records until the call ends. */
  readonly records: readonly NewRecord[]
  /** When the append is acknowledged. Default `'quorum'`. */
  readonly acks?: Acks
  /** How the batch is compressed, on engines that store batches. Default `'none'`. */
  readonly compression?: 'none' | 'gzip'
  /** Lets the engine retry a failed append until the timeout. Otherwise it fails with outcome `unknown`. */
  readonly producer?: ProducerStamp
  /**
   * The producer's transaction number, increasing from 1. While the transaction is open in this partition,
   * the producer's other appends fail with `conflict`.
   */
  readonly transaction?: number
  /** For a restore: the first record's original offset and time. Fails with `conflict` if that offset is past. */
  readonly original?: { readonly offset: number; readonly timeMs: number }
}

export interface AppendReply {
  /** The offset of the first record. It may be absent unless `acks` is `'quorum'`. */
  readonly offset?: number
}

export interface ReadRequest {
  readonly offset: number
  /** The reply's approximate size limit in bytes. The first record is always returned. Default 1 MiB. */
  readonly bytesMax?: number
  /**
   * How long to wait for records if there are none, in milliseconds, in addition to the timeout. An empty
   * reply may come sooner. Default 0.
   */
  readonly waitMs?: number
}

export interface ReadReply {
  /** The records. Their byte arrays may share one buffer. */
  readonly records: readonly LogRecord[]
  /** The offset to read next. It can advance past aborted or compacted records even if none are returned. */
  readonly next: number
  /** The offset after the last committed record. It is at least `next`. */
  readonly highWatermark: number
}

export interface PartitionState {
  /** The lowest offset that can be read. */
  readonly start: number
  /** The offset after the last committed record. */
  readonly highWatermark: number
  /** The partition's size in bytes, if the engine reports it. */
  readonly bytes?: number
  /** The partition's leader, if the engine reports it. */
  readonly leader?: string
  /**
   * The transactions that have not committed or aborted yet, oldest first. Readers of committed data stop at
   * the first one's `offset`.
   */
  readonly open: readonly OpenTransaction[]
}

export interface OpenTransaction {
  readonly producer: string
  readonly transaction: number
  readonly offset: number
}

export interface TransactionMarker {
  readonly producer: string
  readonly transaction: number
  readonly outcome: 'commit' | 'abort'
}

/**
 * Additional calls for a broker that other applications also use, where operators may add partitions and a
 * user may have access to only some topics.
 */
export interface SharedTopics {
  /** How long producers retry an append by default, in milliseconds. It is long enough for a failover. */
  readonly appendTimeoutMs: number
  /**
   * Returns one topic's settings, without needing permissions on other topics. Settings that the user may not
   * read are omitted.
   */
  topic(name: string, options?: CallOptions): Promise<TopicSettings | undefined>
  /** @internal */
  notes?(id: string): LogNotes
  /** How many partitions each topic has now; 0 for a missing one. */
  partitions(names: readonly string[], options?: CallOptions): Promise<ReadonlyMap<string, number>>
  /**
   * Publishes a group's offset to the engine's own tools, asynchronously and on a best-effort basis.
   * `undefined` removes it.
   */
  showOffset(group: string, of: Partition, offset: number | undefined): void
}

/** An engine's own transactions. They cover records and one consumer group offset, but no store writes. */
export interface NativeTransactions {
  /**
   * Opens a transactional writer for one partition and consumer group. Earlier writers for the same pair can
   * no longer commit, and their open transaction is ended before `committed` is read.
   */
  writer(group: string, of: Partition, options?: CallOptions): Promise<NativeWriter>
}

export interface NativeWriter {
  /** The group's offset as of the last transaction; absent when there was none. */
  readonly committed?: number
  /**
   * Atomically appends records and advances the group's offset to `next`. Calls must not overlap.
   * @throws `stale-token` if another writer has taken over.
   */
  commit(
    appends: readonly (Partition & { readonly records: readonly NewRecord[] })[],
    next: number,
    options?: CallOptions,
  ): Promise<void>
  /** Closes this handle and releases its resources. */
  close(): Promise<void>
}

/** Log limits that apply on every engine. A server may have lower ones. */
export const logLimits = {
  maxPartitions: 100,
  /**
   * The maximum size of one append: all keys, values and headers, plus {@link logLimits.recordOverheadBytes}
   * per record.
   */
  maxBatchBytes: 1_000_000,
  recordOverheadBytes: 24,
  readBytesDefault: 1024 * 1024,
  maxReadBytes: 8 * 1024 * 1024,
} as const

/** @internal Where a store keeps the notes of other stores that use its log. */
export const logNotesPrefix = '/althing/topics/_writers/logs/@note/'

/** @internal Short texts that one store attaches to topics. They can expire, and the last write wins. */
export interface LogNotes {
  /** See `EngineControl.serverNames`. */
  serverNames?(): Promise<readonly string[]>
  /** Returns the log's id, which is the same under every address. A log without one takes `proposed`. */
  identity?(proposed: string): Promise<string | undefined>
  /** Returns the notes by topic. */
  read(): Promise<ReadonlyMap<string, string>>
  write(topics: readonly string[], text: string): Promise<void>
}
