import type { ByteString } from '../../core/base/bytes.ts'
import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Log, NewRecord, Partition, TopicSettings } from '../../core/contracts/log.ts'
import type { SqlQuery } from '../../core/contracts/sql-transaction.ts'
import type { CallOptions, KeyValue } from '../../core/contracts/store.ts'
import type { Compression } from './model/batch.ts'

/** The extra operations of a log that shares a SQL database with its store and the application. */
export interface SqlLog {
  /** Whether the tables are known to exist. Looking up an existing topic finds that out. */
  readonly hasTables: boolean
  join(query: SqlQuery): JoinedLog
  /** Appends the batches when the user's transaction commits. */
  stage(
    query: SqlQuery,
    topic: string,
    batches: readonly StagedBatch[],
    compression?: Compression,
  ): Promise<void>
  /**
   * Publishes events and advances their stream's head in one commit. It declines unless the version is as expected,
   * the ID is new, and nothing is pending. `'unknown'` means that an earlier attempt may have appended them.
   */
  appendEvents(events: SqlEvents, call: CallOptions): Promise<'appended' | 'declined' | 'unknown'>
  /** Like `appendEvents`, when the user's transaction commits. That commit fails if the stream has changed. */
  stageEvents(query: SqlQuery, events: SqlEvents): Promise<StagedEvents>
}

export type JoinedEntry = Pick<KeyValue, 'key' | 'value' | 'modRevision'>

/**
 * The log and the store, as a user's transaction sees them. It uses only that transaction's connection: if open
 * transactions hold the whole pool, waiting for another one is a deadlock.
 */
export interface JoinedLog {
  /** Looks up a topic. Given full settings, it creates a missing one if the transaction allows that. */
  topic(topic: TopicSettings | { readonly name: string }): Promise<TopicSettings | undefined>
  key(key: ByteString): Promise<JoinedEntry | undefined>
  /** Fails with SQLSTATE 40001 if another writer has overtaken the transaction's staged appends. */
  stream(
    keys: SqlEvents['keys'],
  ): Promise<
    readonly [head: JoinedEntry | undefined, pending: JoinedEntry | undefined, staged: readonly Uint8Array[]]
  >
  /** The value of the first record at or after each offset. */
  values(from: Partition, offsets: readonly number[]): Promise<readonly (Uint8Array | undefined)[]>
  /** Waits up to `waitMs` for the end of other transactions that have taken a turn on this stream. */
  takeTurn(head: ByteString, waitMs: number): Promise<void>
}

export interface StagedBatch {
  readonly partition: number
  readonly records: readonly NewRecord[]
}

/** An append to an event stream. Its partition applies only if the stream is new. */
export interface SqlEvents extends Partition {
  readonly keys: readonly [head: ByteString, pending: ByteString]
  readonly expected: number
  readonly version: number
  readonly id: string
  /** The stream version at which the id is known to be new. */
  readonly newAt: number
  /** Its value is a JSON object. */
  readonly record: NewRecord & { readonly value: Uint8Array }
}

export interface StagedEvents {
  readonly isStaged: boolean
  /** The stream's version, as the transaction sees it. */
  readonly version: number
  /** Whether that version comes from an earlier append in the same transaction. */
  readonly isOwn?: boolean
}

export function sqlLogOf(log: Log): SqlLog | undefined {
  return (log as { readonly sql?: SqlLog }).sql
}

export function noSqlLog(): AlthingError {
  const message =
    'the option transaction needs topics that are stored in PostgreSQL; elsewhere, use an outbox'
  return refusal('missing-guarantee', message, { field: 'transaction' })
}
