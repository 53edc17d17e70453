import type { CallOptions } from './store.ts'

/**
 * The log contract: topics of numbered partitions, each an ordered list of records (the data model of Kafka). Narrow on purpose: producers, consumer groups
 * and transactions are written once, above it. The rules are the same on every engine except where {@link LogCapabilities} says otherwise.
 *
 * Every method rejects with an `AlthingError`; a mutating one with `outcome` set. An argument outside its bounds rejects with `invalid-argument` or `too-large` before
 * anything is changed, and a topic or partition that does not exist with `not-found`. Calls take `signal` and `timeoutMs` as those of a store do.
 */
export interface Log {
  /** The engine's guarantees and features. */
  readonly capabilities: LogCapabilities
  /**
   * Creates a topic, or updates its settings. Rejects with `conflict` if it exists with a different number of
   * partitions.
   */
  create(topic: TopicSettings, options?: CallOptions): Promise<void>
  /** All topics, in the order of their names. */
  topics(options?: CallOptions): Promise<readonly TopicSettings[]>
  /** Deletes the topic with its records. A new one of its name begins at offset 0. */
  remove(topic: string, options?: CallOptions): Promise<void>
  /** Adds the records to the end of the partition, all or none, at consecutive offsets. */
  append(to: Partition, request: AppendRequest, options?: CallOptions): Promise<AppendReply>
  /**
   * Records from an offset on, in order. Only committed ones: none at or above the high watermark, none of an aborted transaction, and none from the first open
   * transaction on. `compacted` when the offset is before the start (`details.start`), and `future-revision` when it is past the high watermark.
   */
  read(from: Partition, request: ReadRequest, options?: CallOptions): Promise<ReadReply>
  /** Returns a partition's offsets and open transactions. */
  state(of: Partition, options?: CallOptions): Promise<PartitionState>
  /** Returns the offset of the first record at or after `timeMs`, or the high watermark if there is none. */
  offsetAt(of: Partition, timeMs: number, options?: CallOptions): Promise<number>
  /** Deletes the records before `offset`, which becomes the start. An offset before the start changes nothing; one past the high watermark is `future-revision`. */
  trim(of: Partition, offset: number, options?: CallOptions): Promise<void>
  /**
   * Writes a marker: the records that the producer appended to this partition in that transaction become readable, or never will. Later appends of the transaction are refused
   * (`stale-token`). The first marker counts, and a second changes nothing. Present where `capabilities.transactions` is `'markers'`.
   */
  endTransaction?(of: Partition, marker: TransactionMarker, options?: CallOptions): Promise<void>
  /** Present where `capabilities.transactions` is `'native'`. */
  readonly native?: NativeTransactions
  /** Present where other clients and tools manage the topics too. */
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
  /** An append that is repeated with the same {@link ProducerStamp} is stored once. Without `fencing`, only when the same log repeats it. */
  readonly idempotence: boolean
  /** Appends of a producer's older epoch or sequence are refused. */
  readonly fencing: boolean
  /** `'markers'`: {@link Log.endTransaction}, decided in a store. `'native'`: the engine's own, {@link Log.native}. */
  readonly transactions: 'markers' | 'native' | 'none'
  /** {@link TopicSettings.compact} is possible. */
  readonly compaction: boolean
  /** {@link TopicSettings.retentionBytes} is possible. */
  readonly retentionBySize: boolean
  /** {@link AppendRequest.original} is possible. */
  readonly restoresOffsets: boolean
  /** Two topics may have names that differ only in `.` and `_` (default true). Where not, creating the second is a `conflict`. */
  readonly similarNames?: boolean
}

/** A topic's configuration. Settings that the engine does not support fail with `missing-guarantee`. */
export interface TopicSettings {
  /** 1 to 200 of `A-Z`, `a-z`, `0-9`, `.`, `_` and `-`, the first a letter or digit. */
  readonly name: string
  readonly partitions: number
  /** Records older than this are deleted, some time later. Default: never. */
  readonly retentionMs?: number
  /** The oldest records of a partition that holds more than this are deleted, some time later. Default: never. */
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
  /**
   * Lets the engine retry a failed append until the timeout. Without it, the append fails with outcome
   * `unknown`.
   */
  readonly producer?: ProducerStamp
  /** The number of the producer's transaction that the records belong to: from 1, and growing. While it is open here, the producer's other appends are refused (`conflict`). */
  readonly transaction?: number
  /** For a restore: the offset and time that the first record had. `conflict` when the partition is past that offset. */
  readonly original?: { readonly offset: number; readonly timeMs: number }
}

export interface AppendReply {
  /** The offset of the first record. It may be absent unless `acks` is `'quorum'`. */
  readonly offset?: number
}

export interface ReadRequest {
  readonly offset: number
  /**
   * The approximate size limit of the reply, in bytes. An available first record is always returned. Default
   * 1 MiB.
   */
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
  /** Transactions without a marker, the oldest first. Readers wait at the `offset` of the first. */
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

/** For an engine that is shared with other applications. Their operators may add partitions, and a login may see only some topics. */
export interface SharedTopics {
  /** How long producers repeat an append by default. It outlasts a failover. */
  readonly appendTimeoutMs: number
  /**
   * Returns one topic's settings, without needing permissions on other topics. Settings that the user may not
   * read are omitted.
   */
  topic(name: string, options?: CallOptions): Promise<TopicSettings | undefined>
  /** How many partitions each topic has now; 0 for a missing one. */
  partitions(names: readonly string[], options?: CallOptions): Promise<ReadonlyMap<string, number>>
  /** Shows a group's offset in the engine's own tools, soon and without a guarantee. `undefined` removes it. */
  showOffset(group: string, of: Partition, offset: number | undefined): void
}

/** An engine's own transactions. They cover records and one consumer group offset, but no store writes. */
export interface NativeTransactions {
  /**
   * Takes over a partition for a group. Earlier writers for the two are fenced, and their open transaction is ended, before `committed` is read.
   */
  writer(group: string, of: Partition, options?: CallOptions): Promise<NativeWriter>
}

export interface NativeWriter {
  /** The group's offset as of the last transaction; absent when there was none. */
  readonly committed?: number
  /** Appends and moves the group's offset to `next`, all or nothing. `stale-token` when another writer has taken over. One at a time. */
  commit(
    appends: readonly (Partition & { readonly records: readonly NewRecord[] })[],
    next: number,
    options?: CallOptions,
  ): Promise<void>
  close(): Promise<void>
}

/** Log limits that apply on every engine. A server may have lower ones. */
export const logLimits = {
  partitionsMax: 100,
  /**
   * The maximum size of one append: all keys, values and headers, plus {@link logLimits.recordOverheadBytes}
   * per record.
   */
  batchBytesMax: 1_000_000,
  recordOverheadBytes: 24,
  readBytesDefault: 1024 * 1024,
  readBytesMax: 8 * 1024 * 1024,
} as const
