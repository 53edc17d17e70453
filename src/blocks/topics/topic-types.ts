import type { Duration } from '../../core/base/duration.ts'
import type { ByteSize } from '../../core/contracts/byte-size.ts'
import type { Acks } from '../../core/contracts/log.ts'
import type { SqlTransaction } from '../../core/contracts/sql-transaction.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { BackoffOption } from '../../core/retries/retry-policy.ts'
import type { StandardSchema } from '../../core/schemas/standard-schema.ts'
import type { Codec } from '../../core/store/codecs.ts'

/** The topic settings that `topic.configure` can change. */
export interface TopicConfiguration {
  /** Deletes the oldest messages beyond this age, or this size per partition. Default: keep everything. */
  readonly retention?: { readonly time?: Duration; readonly size?: ByteSize }
  /** Keeps only the latest message of each key. Every message then needs a key. Default: `false`. */
  readonly compact?: boolean
}

/**
 * Options for `topics.open`. `retention` and `compact` also apply to an existing topic, unless they would delete
 * messages at once, lower its limits, or undo `configure`.
 */
export interface TopicOptions<Data> extends TopicConfiguration {
  /**
   * The number of partitions, from 1 to 100. Default: the existing count, or 1 for a new topic. Calls throw
   * `conflict` if the topic has a different count, except that a Kafka topic may have more.
   */
  readonly partitions?: number
  /** Whether to create the topic at first use. If not, a missing topic throws `not-found`. Default: `true`. */
  readonly create?: boolean
  /** Validates messages on publish and on read. Accepts any Standard Schema, such as Zod, Valibot or ArkType. */
  readonly schema?: StandardSchema<Data>
  /** Converts values to and from bytes. Default: JSON. */
  readonly codec?: Codec<Data>
  /**
   * Chooses each message's partition. The default, `'key'`, hashes keys as Kafka's Java client does, and
   * sends keyless messages to one partition per batch.
   */
  readonly partitioner?: Partitioner<Data>
  /**
   * What `publish` waits for: full durability (`'quorum'`, the default), one server (`'leader'`), or only
   * sending (`'none'`). Only the built-in engines honour it.
   */
  readonly acks?: Acks
  /** How to compress batches of messages. Default: `'none'`. */
  readonly compression?: 'none' | 'gzip'
  /**
   * A producer name for fencing. Once a newer producer with this name publishes to a partition, this one gets
   * `stale-token` there.
   */
  readonly producer?: string
}

/** Assigns messages to partitions: by key hash, in turn, or with your own function. */
export type Partitioner<Data> =
  'key' | 'round-robin' | ((message: NewTopicMessage<Data>, partitions: number) => number)

/** The key, headers and partition of a message to publish. */
export interface TopicMessageOptions {
  /** The message key. By default, messages with the same key go to the same partition and stay in order. */
  readonly key?: string | undefined
  /** Metadata that travels with the message. */
  readonly headers?: Readonly<Record<string, string>> | undefined
  /** The partition to publish to, from 0. Default: the partitioner's choice. */
  readonly partition?: number | undefined
}

/** A message for `topic.publishMany`. */
export interface NewTopicMessage<Data> extends TopicMessageOptions {
  /** The payload. */
  readonly data: Data
}

/** Options for `topic.publishMany`. */
export interface PublishManyOptions extends CallOptions {
  /**
   * Publishes within your open SQL transaction, so readers see the messages only if it commits. The topic must
   * be stored in the same PostgreSQL database. Not available with a named `producer`.
   */
  readonly transaction?: SqlTransaction
}

/** Options for `topic.publish`. */
export interface TopicPublishOptions extends TopicMessageOptions, PublishManyOptions {}

/** Where a published message was stored. */
export interface Published {
  /** The partition number, from 0. */
  readonly partition: number
  /** The message's offset. It can be `undefined` unless `acks` is `'quorum'`, and always is with `transaction`. */
  readonly offset: number | undefined
}

/** A message read from a topic. */
export interface TopicMessage<Data> {
  /** The decoded payload, or `undefined` for a tombstone. */
  readonly data: Data
  /** The message key, if any. Use `keyToBytes` to decode a binary key. */
  readonly key: string | undefined
  /** Metadata that travels with the message. */
  readonly headers: Readonly<Record<string, string>>
  /** The name of the topic. */
  readonly topic: string
  /** The partition number, from 0. */
  readonly partition: number
  /** The message's position in its partition. */
  readonly offset: number
  /** When the message was stored, in Unix milliseconds. */
  readonly timeMs: number
}

/** A message delivered to a member of a consumer group. */
export interface GroupMessage<Data> extends TopicMessage<Data> {
  /**
   * Fires if this consumer loses the partition with work unfinished, before another member receives it.
   * Commits then fail with `stale-token`.
   */
  readonly lost: AbortSignal
}

/** One or more messages of one partition, in order. */
export interface GroupBatch<Data> {
  /** The partition number, from 0. */
  readonly partition: number
  readonly messages: readonly GroupMessage<Data>[]
  /**
   * Fires if this consumer loses the partition with work unfinished, before another member receives it.
   * Commits then fail with `stale-token`.
   */
  readonly lost: AbortSignal
}

/** A position in a topic, given as a time. */
export interface TimePosition {
  /** A `Date` or Unix milliseconds. */
  readonly time: number | Date
}

/** A position in a topic: its start, its end, a time, or offsets by partition such as `{ 0: 17, 3: 4 }`. */
export type TopicPosition =
  'start' | 'end' | TimePosition | { readonly offsets: Readonly<Record<number, number>> }

/** For an undecodable or invalid message, `'fail'` (default) throws `corrupt`, and `'skip'` logs and skips it. */
export type Unreadable = 'fail' | 'skip'

/** Options for `topic.read`. */
export interface TopicReadOptions {
  /** Where to start reading. Default: `'start'`, which also applies to partitions missing from `offsets`. */
  readonly from?: TopicPosition
  /** The partitions to read. Default: all. */
  readonly partitions?: readonly number[]
  /** Pass `'end'` to stop after the messages that exist when iteration starts. Default: wait for new messages. */
  readonly until?: 'end'
  /** For an undecodable or invalid message, `'fail'` (default) throws `corrupt`, and `'skip'` logs and skips it. */
  readonly unreadable?: Unreadable
  /** Stops the iteration when aborted. With `until`, the iterator throws `aborted`, since the read is incomplete. */
  readonly signal?: AbortSignal
}

/**
 * How a consumer group divides its partitions. `'sticky'` is the same as `'cooperative'`. With every
 * strategy, a rebalance pauses only the partitions that move.
 */
export type Assignment = 'cooperative' | 'sticky' | 'range' | 'round-robin'

/** Options for `topic.consume`. */
export interface ConsumeOptions {
  /** The partition assignment strategy. The group uses that of its oldest member. Default: `'cooperative'`. */
  readonly assignment?: Assignment
  /**
   * With `'auto'` (default), a message is marked for commit when your loop asks for the next. With
   * `'manual'`, call `consumer.commit` yourself.
   */
  readonly commit?: 'auto' | 'manual'
  /** How often offsets are committed automatically. Default: 500 ms. */
  readonly commitEvery?: Duration
  /** Where a new consumer group starts reading. Default: `'start'`. */
  readonly from?: 'start' | 'end' | TimePosition
  /** The maximum number of messages in each batch from `batches()`. Default: 500. */
  readonly batchSize?: number
  /** How long it can take for another process to take over if this one crashes. Default: 10 s. */
  readonly ttl?: Duration
  /** How long a rebalance waits for the current message or batch before moving its partition. Default: no limit. */
  readonly handOverTimeout?: Duration
  /** For an undecodable or invalid message, `'fail'` (default) throws `corrupt`, and `'skip'` logs and skips it. */
  readonly unreadable?: Unreadable
  /** Drains the consumer: the loop ends after the current message. */
  readonly signal?: AbortSignal
}

/** Options for `topic.process`. */
export interface TopicProcessOptions extends Omit<ConsumeOptions, 'commit' | 'batchSize' | 'unreadable'> {
  /** How often a message is tried before it becomes a dead letter, including the first time. Default: 10. */
  readonly attempts?: number
  /** The delay between attempts, during which the partition waits. Default: from 1 s, doubling up to 1 h. */
  readonly backoff?: BackoffOption
}

/** Handles one message. `attempt` counts from 1. Returning finishes the message, and throwing fails the attempt. */
export type MessageHandler<Data> = (message: GroupMessage<Data> & { readonly attempt: number }) => unknown

/** A message that a group's handler gave up on. */
export interface TopicDeadLetter<Data = unknown>
  extends Pick<TopicMessage<Data>, 'key' | 'partition' | 'offset' | 'timeMs'> {
  /** The partition and offset, such as `'2-17'`. */
  readonly id: string
  /** The payload, or `undefined` if it cannot be decoded or was too large to copy. */
  readonly data: Data | undefined
  /** Why the last attempt failed. */
  readonly error: string
  /** A copy of that error, with its name, code and causes. */
  readonly cause?: Readonly<Record<string, unknown>>
  readonly attempts: number
  /** When the last attempt failed, in Unix milliseconds. */
  readonly atMs: number
}

/** The target of `consumer.seek`: an offset in one partition, or a time in all assigned partitions. */
export type SeekTarget = { readonly partition: number; readonly offset: number } | TimePosition

/** The offsets and status of a partition. */
export interface PartitionDescription {
  /** The partition number, from 0. */
  readonly partition: number
  /** The lowest offset that can be read. */
  readonly start: number
  /** The offset after the last message. */
  readonly end: number
  /** The partition's size in bytes, if the engine reports it. */
  readonly bytes: number | undefined
  /** The server that leads the partition, if the engine reports it. */
  readonly leader: string | undefined
  /** The number of open transactions. Readers cannot advance past the oldest. */
  readonly openTransactions: number
}

/** The settings and partitions of a topic. */
export interface TopicDescription {
  /** The name of the topic. */
  readonly name: string
  /** How long messages are kept, in milliseconds, or `undefined` for no limit. */
  readonly retentionMs: number | undefined
  /** How many bytes each partition keeps, or `undefined` for no limit. */
  readonly retentionBytes: number | undefined
  /** Whether the topic keeps only the latest message of each key. */
  readonly compact: boolean
  readonly partitions: readonly PartitionDescription[]
}

/** A consumer group's progress in one partition. */
export interface PartitionLag {
  /** The partition number, from 0. */
  readonly partition: number
  /** The offset at which the group resumes, or `undefined` if it has never run. */
  readonly committed: number | undefined
  /** The offset after the partition's last message. */
  readonly end: number
  /** How many offsets the group is behind, including gaps from compaction and transactions. */
  readonly lag: number
  /** The member that the partition is assigned to, if any. */
  readonly owner: string | undefined
}

/** How far a consumer group is behind, in total and per partition. */
export interface GroupLag {
  /** The sum of all partitions' lag, in offsets. */
  readonly total: number
  readonly partitions: readonly PartitionLag[]
}

/** The members and lag of a consumer group. */
export interface GroupDescription {
  readonly name: string
  /** The assignment strategy in use, or `undefined` if the group has no members. */
  readonly assignment: Assignment | undefined
  /** The group's members, oldest first. */
  readonly members: readonly {
    readonly id: string
    /** The readable name of the member's process. */
    readonly program: string
    /** The partitions currently assigned to this consumer. */
    readonly partitions: readonly number[]
  }[]
  /** How far a consumer group is behind, in total and per partition. */
  readonly lag: GroupLag
}

/** Options for `topic.resetOffsets`. */
export interface ResetOptions extends CallOptions {
  /** The new position. With `offsets`, only the listed partitions change. */
  readonly to: TopicPosition
  /** Previews the changes without applying them, even while the group has members. Default: `false`. */
  readonly dryRun?: boolean
}

/** How a reset changes a group's offset in one partition. */
export interface OffsetChange {
  /** The partition number, from 0. */
  readonly partition: number
  /** The previously committed offset, if any. */
  readonly from: number | undefined
  /** The new offset. */
  readonly to: number
}
