import { detached } from '../../../../core/base/async-context.ts'
import { invalidArgument } from '../../../../core/contracts/errors.ts'
import { sqlFailureOf, type SqlQuery } from '../../../../core/contracts/sql-transaction.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { BatchQueue } from '../../../../engines/polling/batch-queue.ts'
import { type BlockTables, replyOf } from '../../../../engines/postgres/block-tables.ts'
import { hexOf } from '../../../../engines/postgres/command-json.ts'
import type { Row } from '../../../../engines/postgres/library.ts'
import type { Statement } from '../../../../engines/postgres/postgres-connection.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import { hashOf } from '../../events/recent-ids.ts'
import type { Compression } from '../../model/batch.ts'
import type { JoinedLog, SqlEvents, SqlLog, StagedBatch, StagedEvents } from '../../sql-log.ts'
import { noTopic } from '../server-log/log-server.ts'
import type { AppendNotices } from './append-notices.ts'
import { joinedLog } from './joined-log.ts'
import { batchOf } from './stored-batches.ts'

interface SentEvents {
  readonly json: string
  isRepeat?: boolean
}

/** The SQLSTATEs of a missing schema and a missing function. */
const foreignDatabaseStates: readonly unknown[] = ['3F000', '42883']
const settleMs = 1_000

/** Appends messages and events inside users' SQL transactions, and events in one commit. The SQL is in `sql/`. */
export class PostgresSqlLog implements SqlLog {
  readonly #tables: BlockTables
  readonly #notices: AppendNotices
  readonly #closing: AbortSignal
  readonly #events: BatchQueue<SentEvents, number, Statement, readonly Row[]>
  readonly #settling = new Set<string>()

  constructor(tables: BlockTables, notices: AppendNotices, closing: AbortSignal) {
    this.#tables = tables
    this.#notices = notices
    this.#closing = closing
    this.#events = new BatchQueue(
      tables.calls,
      {
        bytesOf: ({ json }) => json.length,
        callOf(appends, _, isRepeat) {
          for (const append of appends) append.isRepeat = isRepeat
          return tables.lateStatement('log_events', 'log_late_events', [
            `[${appends.map(({ json }) => json).join()}]`,
          ])
        },
        repliesOf: ([row]) => replyOf(row) as number[],
      },
      // While the server works on one batch, the callers of the other prepare their next appends.
      { isMutation: true, maxSent: 2, requestsMax: 32 },
    )
    closing.addEventListener('abort', () => this.#events.close())
  }

  get hasTables(): boolean {
    return this.#tables.identity !== undefined
  }

  join(query: SqlQuery): JoinedLog {
    return joinedLog((name, json) => this.#callIn(query, name, json))
  }

  async stage(
    query: SqlQuery,
    topic: string,
    staged: readonly StagedBatch[],
    compression?: Compression,
  ): Promise<void> {
    const batches = staged.map(({ partition, records }) => [
      partition,
      records.length,
      batchOf(records, compression).toString('base64'),
    ])
    const highest = Math.max(...staged.map(({ partition }) => partition))
    await this.#stage(query, 'log_stage', topic, JSON.stringify({ topic, highest, batches }))
    for (const { partition } of staged) void detached(() => this.#settle(topic, partition))
  }

  async appendEvents(events: SqlEvents, call: CallOptions): ReturnType<SqlLog['appendEvents']> {
    const sent: SentEvents = { json: jsonOf(events) }
    const revision = await this.#events.submit(sent, call)
    if (revision === 0) return sent.isRepeat === true ? 'unknown' : 'declined'
    this.#tables.access.connection.timeline.see(revision)
    if (this.#tables.isPatched) this.#notices.appended(events)
    else this.#notices.wake(events)
    return 'appended'
  }

  async stageEvents(query: SqlQuery, events: SqlEvents): Promise<StagedEvents> {
    return (await this.#stage(query, 'log_stage_events', events.topic, jsonOf(events))) as StagedEvents
  }

  async #stage(query: SqlQuery, name: string, topic: string, json: string): Promise<unknown> {
    const reply = await this.#callIn(query, name, json)
    if (reply === 'missing') throw noTopic(topic)
    return reply
  }

  /** Calls one of our functions inside the user's transaction. It answers with a word if it refuses. */
  async #callIn(query: SqlQuery, name: string, json: string): Promise<unknown> {
    const { access, identity = '' } = this.#tables
    const text = `select ${access.place.schema}.${name}($1::text, $2::text::jsonb)::text as reply`
    const reply: unknown = await query<{ reply: string }>(text, [identity, json]).then(
      ({ rows }) => JSON.parse(rows[0]?.reply as string),
      (error: unknown) =>
        foreignDatabaseStates.includes(sqlFailureOf(error).state) ? 'foreign' : Promise.reject(error),
    )
    const expected = "open on the store's database"
    if (reply === 'foreign')
      throw invalidArgument('transaction', 'a transaction on another database', expected)
    if (reply === 'isolation')
      throw invalidArgument('transaction', 'a higher isolation level', 'read committed to append events')
    return reply
  }

  /** Reads the partition after a pause. That gives its staged batches offsets, so none pile up without readers. */
  async #settle(topic: string, partition: number): Promise<void> {
    const key = `${topic}:${partition}`
    if (this.#settling.has(key)) return
    this.#settling.add(key)
    await pause(this.#tables.access.world, settleMs, this.#closing)
    this.#settling.delete(key)
    await this.#tables.call('log_state', [topic, partition], this.#closing).catch(() => {})
  }
}

/** Encodes an append for the SQL. The server may extend the value, so its batch is sent as `lead`, `value`, `trail`. */
function jsonOf({ keys, id, record, ...rest }: SqlEvents): string {
  const value = new Uint8Array()
  const frame = batchOf([{ ...record, value }])
  const valueEnd = record.headers === undefined ? frame.length : batchOf([{ key: record.key, value }]).length
  return JSON.stringify({
    ...rest,
    head: hexOf(keys[0]),
    pending: hexOf(keys[1]),
    id: encodeURIComponent(id),
    hash: hashOf(id),
    lead: frame.toString('base64', 0, valueEnd - 1),
    value: Buffer.from(record.value).toString('base64'),
    trail: frame.toString('base64', valueEnd),
  })
}
