import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { createDeferred, type Deferred } from '../../core/base/deferred.ts'
import type { Duration } from '../../core/base/duration.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { SqlTransaction, StagedEnd } from '../../core/contracts/sql-jobs.ts'
import {
  type CallOptions,
  type Compare,
  limitsOf,
  type Operation,
  type TxnReply,
  type TxnRequest,
} from '../../core/contracts/store.ts'
import { type Fence, type FencedTxnRequest, fencedTxn } from '../../core/block/fencing.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import { endTxn, userTxn, type EndWrites, assertSameStore } from '../../core/store/user-txn.ts'
import { dataText } from '../../core/messages/message.ts'
import { type Claim, unchanged } from './claims/claim.ts'
import { completion, resultText } from './job-end.ts'
import {
  assertFits,
  dataTextIn,
  headerIn,
  jobBody,
  type JobHeader,
  noteOf,
  noteText,
  valueIn,
} from './job-record.ts'
import type { QueueLink } from './queue-link.ts'
import type { QueueSettings } from './queue-settings.ts'

/** What a handler is given of a job. */
export interface Delivery<Payload = unknown> {
  readonly id: string
  readonly data: Payload
  /** 1 at first. */
  readonly attempt: number
  readonly key: string | undefined
  /** When it was added, its type, source, trace and so on. */
  readonly header: JobHeader
  /** Fires when the work is for nothing: the job was cancelled, has taken too long, or went to another worker. */
  readonly signal: AbortSignal
  /** Resolves once the store has how it ended; rejects with `stale-token` when it was not with this delivery any more. */
  readonly settled: Promise<void>
  /** For the option `fence` of a write, and for resources outside the store: refused once this delivery has ended. */
  readonly fence: Fence
  /** Tells others how far it is: any JSON. */
  progress(this: void, value: unknown): Promise<void>
  /** Replaces its data, for later attempts too. */
  update(this: void, data: Payload): Promise<void>
  /** Gives the handler so much time from now, where it has a `timeout`. */
  extend(this: void, by: Duration): void
  /** Writes at once, if the job is still with this delivery; otherwise rejects with `stale-token`. */
  txn(this: void, request: FencedTxnRequest, options?: CallOptions): Promise<TxnReply>
  txn(this: void, transaction: TxnRequest, options?: CallOptions): Promise<TxnReply>
  /**
   * Writes together with the end of the job, once the handler has returned: both are done, or neither. Takes a `store.transaction()` that you do not commit,
   * the result of `queue.writes()`, or operations. If a condition does not hold, the attempt fails. May be called several times.
   */
  atEnd(this: void, writes: EndWrites, compare?: readonly Compare[]): void
}

/** A delivery as `process` and `receive` give it. */
export interface ActiveJob<Payload = unknown> extends Delivery<Payload> {
  /** On PostgreSQL: completes the job in your open SQL transaction. Commit it before the handler returns, or the attempt fails. Not together with `atEnd`. */
  complete(this: void, transaction: SqlTransaction, result?: unknown): Promise<void>
}

const twoEnds = 'a job cannot use both complete and atEnd: make those writes in the SQL transaction'

/** One delivery on its way through the handler. Its functions are bound, since handlers take them out: `({ data, progress }) => ...`. */
export class ActiveDelivery<Payload> implements ActiveJob<Payload> {
  readonly id: string
  data: Payload
  readonly attempt: number
  readonly header: JobHeader
  readonly fence: Fence
  readonly operations: Operation[] = []
  readonly compare: Compare[] = []
  /** The attempt fails if one of these rejects. */
  readonly checks: Promise<void>[] = []
  /** By the monotonic clock: when the handler has taken too long. */
  endMs = Infinity
  /** Of the last call of {@link complete}. */
  staged: Promise<StagedEnd> | undefined
  readonly #settings: QueueSettings
  readonly #link: QueueLink
  readonly #claim: Claim
  /** Made on demand: most handlers do not ask. */
  #end: Deferred<void> | undefined
  #isStored = false
  /** A report that waits for its turn. Later ones replace its value. */
  #report: { value: unknown; stored?: Promise<unknown> } | undefined

  constructor(link: QueueLink, claim: Claim, settings: QueueSettings) {
    const { id, body, attempts, fence } = claim.job
    this.#link = link
    this.#claim = claim
    this.#settings = settings
    this.id = id.includes('%') ? nameOfSegment(id) : id
    this.data = valueIn(dataTextIn(body)) as Payload
    this.attempt = attempts
    this.header = headerIn(body)
    this.fence = fence
  }

  get key(): string | undefined {
    return this.header.key
  }

  get settled(): Promise<void> {
    return this.#isStored ? Promise.resolve() : this.#deferredEnd().promise
  }

  get signal(): AbortSignal {
    return this.#claim.lost.signal
  }

  stored(): void {
    this.#isStored = true
    this.#end?.resolve()
  }

  refused(error: unknown): void {
    this.#deferredEnd().reject(error)
  }

  #deferredEnd(): Deferred<void> {
    this.#end ??= createDeferred()
    this.#end.promise.catch(() => {})
    return this.#end
  }

  readonly progress = async (value: unknown): Promise<void> => {
    const report = this.#report ?? { value }
    report.value = value
    this.#report = report
    report.stored ??= this.#claim.change((job) => {
      if (this.#report === report) this.#report = undefined
      return { change: { ...unchanged(job), note: noteText({ ...noteOf(job), progress: report.value }) } }
    })
    await report.stored
  }

  readonly update: Delivery<Payload>['update'] = async (data) => {
    const body = jobBody(this.header, dataText(data))
    assertFits('data', Buffer.byteLength(body), limitsOf(this.#link.store.capabilities))
    await this.#claim.change((job) => ({ change: { ...unchanged(job), body } }))
    this.data = data
  }

  readonly extend = (by: Duration): void => {
    const byMs = durationArgument('by', by)
    if (this.endMs !== Infinity) this.endMs = this.#link.world.clock.monotonicMs() + byMs
  }

  readonly txn = async (request: TxnRequest, options?: CallOptions): Promise<TxnReply> => {
    const check = assertSameStore(request, this.fence, this.#link.store, options)
    if (check !== undefined) await check
    return await fencedTxn(this.#link.store, this.fence, userTxn(this.#link.world, request), options)
  }

  readonly complete = async (transaction: SqlTransaction, result?: unknown): Promise<void> => {
    if (this.compare.length + this.operations.length > 0) throw refusal('invalid-argument', twoEnds)
    const [link, { job }] = [this.#link, this.#claim]
    const { ifVersion: _, ...change } = completion(
      link,
      job,
      this.#settings,
      resultText(result, link.store),
    ).change
    this.staged = link.jobs.sql.end(transaction, link.queue, { ...change, ifDelivery: job.delivery })
    await this.staged
  }

  readonly atEnd = (writes: EndWrites, compare: readonly Compare[] = []): void => {
    if (this.staged !== undefined) throw refusal('invalid-argument', twoEnds)
    const request = endTxn(this.#link.world, writes)
    this.compare.push(...request.compare, ...endTxn(this.#link.world, { compare }).compare)
    this.operations.push(...request.then)
    const check = assertSameStore(writes, this.fence, this.#link.store)
    if (check !== undefined) this.checks.push(check)
  }
}
