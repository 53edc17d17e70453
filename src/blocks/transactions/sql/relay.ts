import type { Duration } from '../../../core/base/duration.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { grouped } from '../../../core/base/grouped.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { noteFailure, reportFailure } from '../../../core/contracts/background-failure.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { judgeFailure, responseError, wishFor } from '../../../core/retries/judge-failure.ts'
import {
  type BackoffOption,
  backoffRange,
  decideRetry,
  type RetryPolicy,
} from '../../../core/retries/retry-policy.ts'
import { failureText } from '../../../core/base/failure-text.ts'
import { withinTime } from '../../../core/block/within-time.ts'
import { type OutboxOwners, tagColumn, withoutTags } from './outbox-owners.ts'
import { catchUpSequence } from './outbox-sequence.ts'
import { neverMs, type SqlTable } from '../../workflows/sql/sql-table.ts'
import { type StoredError, storedError } from '../../../core/retries/stored-error.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'

export interface OutboxMessage {
  /** The message id, which is the same for every delivery. Pass it to `inbox.once` to drop duplicates. */
  readonly id: string
  /** The destination. By default it is the name of a queue. */
  readonly topic: string
  /** Messages of one key keep their order. */
  readonly key?: string
  /** The message's payload. */
  readonly data: unknown
  /** The W3C trace context of the call that added the message. */
  readonly traceparent?: string
}

export interface OutboxSink {
  /** Sends a message. It must resolve only once the receiver has stored the message, or with its HTTP response. */
  send(message: OutboxMessage, options: { readonly signal: AbortSignal }): unknown
}

export interface RelayOptions {
  /** Where messages are sent. Default: the queue named by each message's `topic`. */
  readonly to?: OutboxSink
  /**
   * How many sends may fail before a message is parked (set aside until `retry()`). Outages of the receiver,
   * such as connection errors and timeouts, do not count. Default 5.
   */
  readonly attempts?: number
  /** The delays between those attempts. Default `{ first: '1s', max: '1m' }`. */
  readonly backoff?: BackoffOption
  /** The polling interval while the table is empty. Default `'100ms'`. */
  readonly every?: Duration
}

export interface OutboxRow {
  readonly seq: string | number
  readonly tag: string
  readonly lane: string
  readonly message: string
  readonly failures: number
  readonly error: string
}

const batchMax = 100
const parkedEveryMs = 10_000
const sendMs = 30_000
const pauses = { minMs: 1_000, maxMs: 60_000 }
const outagePauses = { minMs: 1_000, maxMs: 10_000 }
/** The column `error` holds the message, and then the stored error as one line of JSON. */
const causeMark = '\n\tcause: '

export function failureIn({ error }: OutboxRow): { readonly error: string; readonly cause?: StoredError } {
  // An operator can park a row by hand, without an error.
  const at = typeof error === 'string' ? error.lastIndexOf(causeMark) : -1
  const cause =
    at < 0 ? undefined : objectFromBytes<StoredError>(Buffer.from(error.slice(at + causeMark.length)))
  return cause === undefined ? { error } : { error: error.slice(0, at), cause }
}

/** Sends rows and then deletes them. It keeps no position in the table, so a transaction that commits late is not passed over. */
export class Relay<Connection> {
  readonly #table: SqlTable<Connection>
  readonly #owners: OutboxOwners
  readonly #sink: OutboxSink
  readonly #retry: RetryPolicy
  readonly #everyMs: number
  /** Consecutive batches of which nothing could be sent. */
  #failedBatches = 0
  #lookedMs: number | undefined

  /** Throws `invalid-argument`. */
  constructor(
    table: SqlTable<Connection>,
    owners: OutboxOwners,
    sink: OutboxSink,
    { attempts = 5, backoff = {}, every = '100ms' }: RelayOptions,
  ) {
    if (typeof sink?.send !== 'function') throw invalidArgument('to', sink, 'an object with a function send')
    this.#table = table.withTimeout()
    this.#owners = owners
    this.#sink = sink
    this.#retry = {
      attempts: wholeNumber('attempts', attempts, 1, 1e6),
      backoff: backoffRange(backoff, pauses),
    }
    this.#everyMs = durationArgument('every', every, 1)
  }

  /** Rejects when the database fails, so that another instance may take the role. */
  async run(ended: AbortSignal): Promise<void> {
    const table = this.#table
    const over = sharedAbortController()
    ended.addEventListener('abort', () => over.abort(), { once: true })
    try {
      await this.#owners.register(ended)
      await catchUpSequence(table)
      while (!ended.aborted) {
        const isOwn = withoutTags(this.#owners.skipped)
        const due = `select seq, lane, message, failures, ${tagColumn} as tag from TABLE where ${isOwn} and lane not in (select lane from TABLE where due_ms > ? and ${isOwn} and ${this.#owners.blocking}) order by seq limit ${batchMax}`
        const { rows } = await table.alone<OutboxRow>(due, table.inMs(0))
        const tags = rows.map(({ tag }) => tag)
        if (!(await this.#owners.maySend(tags, ended))) continue
        const lanes = [...grouped(rows, ({ lane }) => lane).values()]
        const sent = (await Promise.all(lanes.map((lane) => this.#sendInOrder(lane, over.signal)))).flat()
        if (rows.length > 0) this.#failedBatches = sent.length === 0 ? this.#failedBatches + 1 : 0
        await table.remove(
          'seq',
          sent.map(({ seq }) => seq),
        )
        await this.#reportParked(isOwn)
        if (rows.length < batchMax) await pause(table.world, this.#everyMs, ended)
      }
    } catch (error) {
      reportFailure(table.world, 'could not relay the outbox; retrying', error, { table: table.name })
      throw error
    } finally {
      over.abort()
    }
  }

  /** Only the application can reach this table, so `doctor` learns of it from the process's report. */
  async #reportParked(isOwn: string): Promise<void> {
    const { world, name } = this.#table
    const nowMs = world.clock.monotonicMs()
    if (nowMs - (this.#lookedMs ??= nowMs) < parkedEveryMs) return
    this.#lookedMs = nowMs
    const sql = `select seq from TABLE where due_ms = ? and ${isOwn} limit 1`
    if ((await this.#table.alone(sql, neverMs)).rows.length === 0) return
    const message = `the outbox table ${name} has parked messages: see outbox.deadLetters(), then replay or drop them`
    noteFailure(world.logger, message, undefined, { isDeadLetter: true })
  }

  /** The rows that were sent: it stops at the first failure. */
  async #sendInOrder(rows: readonly OutboxRow[], ended: AbortSignal): Promise<readonly OutboxRow[]> {
    for (const [sent, row] of rows.entries()) {
      try {
        const message = parseExactJson(row.message) as OutboxMessage
        const send = (signal: AbortSignal): unknown => this.#sink.send(message, { signal })
        const refused = responseError(await withinTime(this.#table.world, sendMs, ended, send))
        if (refused !== undefined) throw refused
      } catch (error) {
        if (!ended.aborted) await this.#putOff(row, error)
        return rows.slice(0, sent)
      }
    }
    return rows
  }

  async #putOff(row: OutboxRow, error: unknown): Promise<void> {
    const table = this.#table
    const { random } = table.world
    const { isOutage } = judgeFailure(error)
    const { attempts: failures, delayMs } = decideRetry(
      isOutage ? { ...this.#retry, backoff: outagePauses } : this.#retry,
      row.failures,
      { ...wishFor(error), ...(isOutage && { isUncounted: true }) },
      { jitter: random, doublings: isOutage ? this.#failedBatches : row.failures },
    )
    const isParked = delayMs === undefined
    const text = failureText(error).slice(0, 1_000).replaceAll('\0', '')
    const cause = storedError(error)
    const subject = { table: table.name, seq: Number(row.seq) }
    if (isParked)
      logUserError(
        table.world,
        'error',
        'an outbox message failed all its attempts and is parked; replay or drop it',
        error,
        subject,
      )
    else if (isOutage)
      reportFailure(table.world, 'the receiver of an outbox is unavailable; retrying', error, {
        table: table.name,
      })
    else if (failures > row.failures)
      logUserError(table.world, 'warn', 'could not send an outbox message; retrying', error, subject)
    await table.alone(
      'update TABLE set failures = ?, due_ms = ?, error = ? where seq = ?',
      failures,
      isParked ? neverMs : table.inMs(delayMs),
      text + causeMark + JSON.stringify(cause),
      row.seq,
    )
  }
}
