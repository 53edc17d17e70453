import { durationArgument } from '../../core/contracts/duration-argument.ts'
import type { ByteString } from '../../core/base/bytes.ts'
import { createDeferred } from '../../core/base/deferred.ts'
import type { Duration } from '../../core/base/duration.ts'
import {
  type CallOptions,
  type Compare,
  limitsOf,
  type Operation,
  type Store,
  type TxnReply,
  type TxnRequest,
} from '../../core/contracts/store.ts'
import type { Clock } from '../../core/contracts/world.ts'
import { type Fence, type FencedTxnRequest, fenceCompare, fencedTxn } from '../../core/block/fencing.ts'
import { putJson } from '../../core/block/key-operations.ts'
import { endTxn, userTxn, type EndWrites, assertSameStore } from '../../core/store/user-txn.ts'
import { dataText } from '../../core/messages/message.ts'
import { type ActiveRecord, activeRecord, assertFits, encodeRecord, type JobHeader } from './job-record.ts'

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

export interface GivenJob<Payload> {
  readonly id: string
  readonly data: Payload
  readonly attempt: number
  readonly isRetry: boolean
  readonly header: JobHeader
  readonly fence: Fence
  readonly jobKey: ByteString
  /** As it is in the store. */
  readonly record: Uint8Array
}

/** One delivery on its way through the handler. Its functions are bound, since handlers take them out: `({ data, progress }) => ...`. */
export class ActiveDelivery<Payload> implements Delivery<Payload> {
  readonly id: string
  data: Payload
  readonly attempt: number
  readonly header: JobHeader
  readonly fence: Fence
  readonly isRetry: boolean
  record: Uint8Array
  readonly ended = new AbortController()
  readonly end = createDeferred<void>()
  readonly operations: Operation[] = []
  readonly compare: Compare[] = []
  /** The attempt fails if one of these rejects. */
  readonly checks: Promise<void>[] = []
  /** By the monotonic clock: when the handler has taken too long. */
  endMs = Infinity
  readonly #store: Store
  readonly #clock: Clock
  readonly #jobKey: ByteString

  constructor(parts: { readonly store: Store; readonly clock: Clock }, job: GivenJob<Payload>) {
    this.#store = parts.store
    this.#clock = parts.clock
    this.#jobKey = job.jobKey
    this.id = job.id
    this.data = job.data
    this.attempt = job.attempt
    this.header = job.header
    this.fence = job.fence
    this.isRetry = job.isRetry
    this.record = job.record
    this.compare.push(fenceCompare(this.fence))
    // Most handlers do not ask.
    this.end.promise.catch(() => {})
  }

  get key(): string | undefined {
    return this.header.key
  }

  get settled(): Promise<void> {
    return this.end.promise
  }

  get signal(): AbortSignal {
    return this.ended.signal
  }

  readonly progress = async (value: unknown): Promise<void> => {
    const record: ActiveRecord = { ...activeRecord(this.attempt, this.isRetry), progress: value }
    await this.txn({ then: [putJson(this.fence.key, record)] })
  }

  readonly update: Delivery<Payload>['update'] = async (data) => {
    const record = encodeRecord(this.header, dataText(data))
    assertFits('data', record.length, limitsOf(this.#store.capabilities))
    await this.txn({ then: [{ op: 'put', key: this.#jobKey, value: record }] })
    this.record = record
    this.data = data
  }

  readonly extend = (by: Duration): void => {
    const byMs = durationArgument('by', by)
    if (this.endMs !== Infinity) this.endMs = this.#clock.monotonicMs() + byMs
  }

  readonly txn = async (request: TxnRequest, options?: CallOptions): Promise<TxnReply> => {
    const check = assertSameStore(request, this.fence, this.#store, options)
    if (check !== undefined) await check
    return await fencedTxn(this.#store, this.fence, userTxn(request), options)
  }

  readonly atEnd = (writes: EndWrites, compare: readonly Compare[] = []): void => {
    const request = endTxn(writes)
    this.compare.push(...request.compare, ...endTxn({ compare }).compare)
    this.operations.push(...request.then)
    const check = assertSameStore(writes, this.fence, this.#store)
    if (check !== undefined) this.checks.push(check)
  }
}
