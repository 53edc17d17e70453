import { withAnySignal } from '../../core/base/any-signal.ts'
import { detached } from '../../core/base/async-context.ts'
import { jsonBytes } from '../../core/base/json-bytes.ts'
import { AlthingError, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { isAbortOf, logUserError } from '../../core/contracts/log-user-error.ts'
import {
  type CallOptions,
  type Compare,
  type KeyValue,
  limitsOf,
  type Operation,
  type Store,
  type WatchEvent,
} from '../../core/contracts/store.ts'
import { isStoreFull } from '../../core/contracts/store-reserve.ts'
import { keepingAlive, pause, retry, settledWithin, untilAborted } from '../../core/contracts/waiting.ts'
import { resultJson } from '../../core/contracts/values.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { untilRoom } from '../../core/block/insist.ts'
import { deleteKey, isPresent } from '../../core/block/key-operations.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import type { LeaseKeeper } from '../../core/leases/lease-keeper.ts'
import { randomId } from '../../core/block/names.ts'
import { type Fence, fenceCompare, staleToken } from '../../core/block/fencing.ts'
import { withinScope } from '../../core/block/call-scope.ts'
import { ActiveDelivery, type Delivery } from './delivery.ts'
import { type HandledMessage, handleTraced } from '../../core/messages/traced-handler.ts'
import type { MessageType } from '../../core/messages/types/message-type.ts'
import type { Dispatcher, NearWorker } from './dispatcher.ts'
import type { WorkerRecord } from './dispatcher-term.ts'
import { completion, type Ended, failure, stillThere } from './job-end.ts'
import { expired, failureFrom, reject, retryAfter, wishOf } from './job-errors.ts'
import { jobScope } from './job-scope.ts'
import { type ActiveRecord, assertFits, bodyOf, headerOf, type JobHeader, jsonIn } from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'
import type { QueueSettings } from './queue-settings.ts'
import type { SharedWrites } from '../../core/block/shared-writes.ts'

export type Handler<Payload> = (job: Delivery<Payload>) => unknown

export interface WorkerParts {
  readonly store: Store
  readonly world: World
  readonly writes: SharedWrites
  readonly keeper: LeaseKeeper
  readonly keys: QueueKeys
  readonly dispatcher: Dispatcher
  readonly settings: QueueSettings
  readonly program: string
  readonly ttlMs: number
  nowMs(): number
}

export interface WorkerOptions<Payload> {
  /** Handlers at a time. */
  readonly concurrency: number
  /** A handler that takes longer has failed. */
  readonly timeoutMs: number | undefined
  /** Data are read in its form. */
  readonly type: MessageType<Payload> | undefined
}

const retryMs = 500
/** Jobs read in one transaction. */
const readMax = 64
const settleTimeoutMs = 60_000
const newerAfterMs = 10_000
const mistakes = new Set(['invalid-argument', 'too-large', 'permission-denied', 'lease-not-found'])

/** Takes jobs of one queue and has a handler do them. It goes on through outages: a lease that is lost is followed by a new one, under a new name. */
export class JobWorker<Payload = unknown> implements NearWorker {
  readonly #parts: WorkerParts
  readonly #handler: Handler<Payload>
  readonly #options: WorkerOptions<Payload>
  readonly #closing = new AbortController()
  readonly #deliveries = new Map<string, ActiveDelivery<Payload>>()
  readonly #atWork = new Set<Promise<void>>()
  /** Ends of jobs that a full store has refused. No handler starts until they are stored. */
  readonly #unstored = new Set<Promise<unknown>>()
  readonly #running: Promise<void>
  #concurrency: number
  #name = ''
  #lease: KeptLease | undefined
  /** By their keys, jobs that were added for this worker: the watch is still to tell of them. */
  readonly #expected = new Map<string, 'pending' | KeyValue | number>()
  #isDraining = false
  /** It begins nothing more. */
  #isDrained = false

  constructor(parts: WorkerParts, handler: Handler<Payload>, options: WorkerOptions<Payload>) {
    this.#parts = parts
    this.#handler = handler
    this.#concurrency = options.concurrency
    this.#options = options
    this.#running = detached(() => this.#run())
  }

  /** Resolves once it is closed. */
  get closed(): Promise<void> {
    return this.#running
  }

  /** Jobs at work here. */
  get active(): number {
    return this.#deliveries.size
  }

  /** Takes no more jobs, and resolves when those at work are done or the worker is closed. The signal ends only the wait. */
  async drain({ signal }: Pick<CallOptions, 'signal'> = {}): Promise<void> {
    if (!this.#isDraining) void this.#drain()
    await keepingAlive(this.#parts.world, untilAborted(this.#running, signal))
  }

  async #drain(): Promise<void> {
    const { store, keys } = this.#parts
    this.#isDraining = true
    this.#parts.dispatcher.leave(this.#name)
    await this.setConcurrency(0).catch(() => {})
    while (this.#atWork.size > 0) await Promise.allSettled([...this.#atWork])
    this.#isDrained = true
    if (this.#name !== '' && !this.#closing.signal.aborted) {
      // Jobs may still be on their way here. Returned together with the worker's key, they lose no attempt.
      const returned: Operation = { op: 'delete', ...keys.range(`active/${this.#name}`) }
      await store.txn({ then: [returned, deleteKey(keys.of('workers', this.#name))] }).catch(() => {})
    }
    await this.close()
  }

  /** Holds at once for what is begun from now on. */
  async setConcurrency(handlers: number): Promise<void> {
    this.#concurrency = wholeNumber('concurrency', handlers, 0, 1_000_000)
    const { store, keys } = this.#parts
    if (this.#name === '') return
    await store.txn({
      then: [this.#announcement('keep')],
      compare: [isPresent(keys.of('workers', this.#name))],
    })
  }

  /** Ends at once: handlers are told by their signal, and their jobs go to others. Idempotent. */
  async close(): Promise<void> {
    const reason = new AlthingError('closed', 'the worker was closed', { outcome: 'none' })
    this.#closing.abort(reason)
    for (const delivery of this.#deliveries.values()) delivery.ended.abort(reason)
    await this.#running
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.drain()
  }

  async #run(): Promise<void> {
    const { world, keeper, ttlMs, keys } = this.#parts
    const { signal } = this.#closing
    while (!signal.aborted) {
      let lease: KeptLease | undefined
      try {
        lease = await keeper.keep(ttlMs, { signal })
        await withAnySignal([signal, lease.lost], this.#serve.bind(this, lease))
      } catch (error) {
        if (signal.aborted || isAlthingError(error, 'closed')) break
        world.logger.log('debug', 'a worker of a queue begins anew', {
          queue: keys.prefix,
          error: String(error),
        })
      } finally {
        this.#parts.dispatcher.leave(this.#name)
        this.#loseAll(lease)
        // Whoever gives out the jobs hears at once that this worker is gone.
        await lease?.release().catch(() => {})
      }
      await pause(world, retryMs, signal)
    }
  }

  async #serve(lease: KeptLease, signal: AbortSignal): Promise<void> {
    const { store, keys, world, dispatcher } = this.#parts
    this.#name = randomId(world)
    this.#lease = lease
    this.#expected.clear()
    const { revision } = await store.txn({ then: [this.#announcement(lease.id)] })
    const range = keys.range(`active/${this.#name}`)
    if (!this.#isDraining) dispatcher.join(this.#name, this)
    for await (const batch of store.watch({ ...range, fromRevision: revision + 1, signal })) {
      if (batch.kind === 'resync') {
        const given = new Set(batch.kvs.map(({ key }) => key))
        for (const delivery of this.#deliveries.values())
          if (!given.has(delivery.fence.key)) this.#end(delivery)
        this.#take(batch.kvs, lease)
      } else if (batch.kind === 'events') this.#follow(batch.events, lease)
    }
  }

  expect(id: string): void {
    this.#expected.set(this.#parts.keys.active(this.#name, id), 'pending')
  }

  begin(id: string, worker: string, token: number, record: Uint8Array): void {
    const key = this.#parts.keys.active(worker, id)
    if (this.#expected.get(key) === 'pending') this.#expected.set(key, token)
    else this.#expected.delete(key)
    if (worker === this.#name && this.#lease?.isValid === true)
      this.#begin(id, { key, token }, { attempt: 1 }, record)
    else void this.#giveUp({ key, token })
  }

  expectNot(id: string, worker: string): void {
    const key = this.#parts.keys.active(worker, id)
    const seen = this.#expected.get(key)
    this.#expected.delete(key)
    if (typeof seen === 'object' && this.#lease !== undefined) this.#take([seen], this.#lease)
  }

  /** Whether {@link begin} has begun it, or will. */
  #isExpected(kv: KeyValue): boolean {
    const expected = this.#expected.get(kv.key)
    if (expected === 'pending') this.#expected.set(kv.key, kv)
    else this.#expected.delete(kv.key)
    return expected === 'pending' || expected === kv.createRevision
  }

  #follow(events: readonly WatchEvent[], lease: KeptLease): void {
    const given: KeyValue[] = []
    for (const event of events) {
      if (event.type === 'put') {
        // What is written again tells of its progress.
        if (event.kv.createRevision === event.kv.modRevision) given.push(event.kv)
      } else {
        const delivery = this.#deliveries.get(this.#parts.keys.partsOf(event.key)[2] ?? '')
        if (delivery !== undefined && delivery.fence.token < event.modRevision) this.#end(delivery)
      }
    }
    this.#take(given, lease)
  }

  /** The store has ended the delivery: what the handler does now is for nothing. */
  #end(delivery: ActiveDelivery<Payload>): void {
    delivery.ended.abort(
      new AlthingError('lost', 'the job was cancelled, or went to another worker', { outcome: 'none' }),
    )
  }

  #loseAll(lease: KeptLease | undefined): void {
    for (const delivery of this.#deliveries.values()) delivery.ended.abort(lease?.lost.reason)
  }

  #take(all: readonly KeyValue[], lease: KeptLease): void {
    const given = all.filter((kv) => !this.#isExpected(kv))
    for (let at = 0; at < given.length; at += readMax)
      this.#track(this.#read(given.slice(at, at + readMax), lease))
  }

  #track(work: Promise<void>): void {
    this.#atWork.add(work)
    void work.finally(() => this.#atWork.delete(work))
  }

  /** Reads the jobs and begins them. */
  async #read(given: readonly KeyValue[], lease: KeptLease): Promise<void> {
    const { store, keys, world } = this.#parts
    const idOf = ({ key }: KeyValue): string => keys.partsOf(key)[2] as string
    try {
      const { replies } = await store.txn({
        then: given.map((kv) => ({ op: 'range', key: keys.of('jobs', idOf(kv)) })),
      })
      for (const [i, kv] of given.entries()) {
        const reply = replies[i]
        const [job] = reply?.op === 'range' ? reply.kvs : []
        if (!lease.isValid || this.#deliveries.has(idOf(kv))) continue
        const fence = { key: kv.key, token: kv.createRevision }
        // Large jobs do not all fit into one reply.
        if (job === undefined && reply?.op === 'range' && reply.more) this.#track(this.#read([kv], lease))
        else if (job === undefined) void this.#giveUp(fence)
        else this.#begin(idOf(kv), fence, jsonIn(kv.value) as ActiveRecord, job.value)
      }
    } catch (error) {
      world.logger.log('debug', 'jobs could not be read', { queue: keys.prefix, error: String(error) })
      for (const { key, createRevision: token } of given) void this.#giveUp({ key, token })
    }
  }

  /** The job was cancelled before it began, or could not be read: it is for another attempt, if it is still there. */
  async #giveUp(fence: Fence): Promise<void> {
    await this.#parts.store
      .txn({ compare: [fenceCompare(fence)], then: [{ op: 'delete', key: fence.key }] })
      .catch(() => {})
  }

  #begin(id: string, fence: Fence, { attempt, isRetry = false }: ActiveRecord, record: Uint8Array): void {
    if (this.#isDrained) return
    const { store, world, keys } = this.#parts
    const delivery = new ActiveDelivery<Payload>(
      { store, clock: world.clock },
      {
        id: decodeURIComponent(id),
        fence,
        attempt,
        isRetry,
        jobKey: keys.of('jobs', id),
        record,
        header: headerOf<JobHeader>(record),
        data: jsonIn(bodyOf(record)) as Payload,
      },
    )
    this.#deliveries.set(id, delivery)
    this.#track(detached(() => this.#work(id, delivery)))
  }

  async #work(id: string, delivery: ActiveDelivery<Payload>): Promise<void> {
    const { store, keys, settings, nowMs } = this.#parts
    while (this.#unstored.size > 0) {
      await untilAborted(Promise.allSettled(this.#unstored), delivery.signal).catch(() => {})
      if (!delivery.signal.aborted) continue
      this.#deliveries.delete(id)
      return
    }
    let operations: readonly Operation[]
    try {
      const text = resultText(await this.#handled(delivery), store)
      for (const check of delivery.checks) await check
      const ended = { ...endedNow(id, delivery, nowMs()), token: delivery.fence.token }
      operations = [...completion(keys, settings, ended, text), ...delivery.operations]
    } catch (error) {
      operations = this.#failure(id, delivery, error)
      this.#logFailure(id, delivery, error, operations)
    }
    await this.#settle(id, delivery, operations)
  }

  #logFailure(id: string, delivery: Delivery, error: unknown, writes: readonly Operation[]): void {
    const isStopped = isAbortOf(delivery.signal, error) && !isAlthingError(error, 'timeout')
    if (isStopped || wishOf(error).isUncounted === true) return
    const { world, keys } = this.#parts
    const job = { queue: keys.name, job: delivery.id, attempt: delivery.attempt }
    if (writes.some((write) => write.op === 'put' && write.key === keys.of('dead', id)))
      logUserError(world, 'error', 'a job has failed, and is not tried again', error, job)
    else logUserError(world, 'warn', 'an attempt of a job has failed', error, job)
  }

  /** The writes that end a failed attempt. The conditions of `atEnd` do not apply to them. */
  #failure(id: string, delivery: ActiveDelivery<Payload>, error: unknown): readonly Operation[] {
    const { keys, settings, world, nowMs } = this.#parts
    const { delayMs, isUncounted } = wishOf(error)
    const ended = { ...endedNow(id, delivery, nowMs()), delayMs, isUncounted }
    delivery.compare.length = 1
    return failure(keys, settings, ended, failureFrom(error, this.#name, world), world.random)
  }

  async #handled(delivery: ActiveDelivery<Payload>): Promise<unknown> {
    const { world, nowMs } = this.#parts
    const { atMs, ttlMs = Infinity } = delivery.header
    if (nowMs() > atMs + ttlMs) throw expired(ttlMs)
    const { timeoutMs, type } = this.#options
    if (type !== undefined) delivery.data = await dataIn(delivery, type)
    const beganMs = world.clock.monotonicMs()
    if (timeoutMs !== undefined) delivery.endMs = beganMs + timeoutMs
    const scope = jobScope(delivery, beganMs + atMs + ttlMs - nowMs())
    const handled = (): unknown =>
      handleTraced(this.#traced(delivery), () => withinScope(scope, () => this.#handler(delivery)))
    if (timeoutMs === undefined) return await handled()
    const work = Promise.resolve(handled())
    let isDone = false
    const done = (): void => {
      isDone = true
    }
    work.then(done, done)
    for (let nowMs = beganMs; !isDone && nowMs < delivery.endMs; nowMs = world.clock.monotonicMs())
      await settledWithin(world, work, delivery.endMs - nowMs, false)
    if (isDone) return await work
    const late = new AlthingError('timeout', `the handler took longer than ${timeoutMs} ms`, {
      outcome: 'none',
    })
    delivery.ended.abort(late)
    work.catch((error: unknown) => {
      if (!isAbortOf(delivery.signal, error)) this.#logFailure(delivery.id, delivery, error, [])
    })
    throw late
  }

  #traced({ id, header, attempt }: Delivery): HandledMessage {
    const { atMs, notBeforeMs = 0, isOneOfMany } = header
    // When a later attempt was due is not known here.
    const waitedMs = attempt === 1 ? Math.max(0, this.#parts.nowMs() - Math.max(atMs, notBeforeMs)) : 0
    return { id, header, destination: this.#parts.keys.name, waitedMs, isOneOfMany }
  }

  /** Writes the end of the delivery, unless it has moved on. The place is free at once: the next job is given out by the same write to the disk. */
  async #settle(
    id: string,
    delivery: ActiveDelivery<Payload>,
    operations: readonly Operation[],
  ): Promise<void> {
    const { keys, dispatcher, world } = this.#parts
    const settling = this.#write(delivery, [...delivery.compare, stillThere(keys, id)], operations)
    this.#deliveries.delete(id)
    dispatcher.expectEnd(id)
    try {
      const refused = await refusalOf(settling, delivery)
      if (refused === undefined) return delivery.end.resolve()
      // The handler has returned, so it cannot catch this.
      if (mistakes.has(refused.code)) {
        const fields = { queue: keys.name, job: delivery.id, error: refused.message }
        world.logger.log('warn', 'the store refused the writes of atEnd: the attempt has failed', fields)
      }
      const writes = this.#failure(id, delivery, refused)
      await this.#write(delivery, [fenceCompare(delivery.fence), stillThere(keys, id)], writes)
      delivery.end.reject(refused)
    } catch (error) {
      delivery.end.reject(error)
      if (isAlthingError(error, 'stale-token')) return
      world.logger.log('warn', 'the end of a job could not be written: it will be delivered again', {
        job: delivery.id,
        error: String(error),
      })
      await this.#giveUp(delivery.fence)
    }
  }

  /** The revision; `undefined` when a comparison did not hold. Tries again through an outage, and while the store is full. */
  async #write(
    delivery: ActiveDelivery<Payload>,
    compare: readonly Compare[],
    operations: readonly Operation[],
  ): Promise<number | undefined> {
    const then: readonly Operation[] = [{ op: 'delete', key: delivery.fence.key }, ...operations]
    const isAlone = delivery.compare.length > 1
    const write = () =>
      retry(this.#parts.world, () => this.#parts.writes.write({ compare, then, isAlone }), {
        timeoutMs: settleTimeoutMs,
        backoff: { minMs: 50, maxMs: 2_000 },
        mayRepeat: (error) => isAlthingError(error) && error.retryable && !delivery.signal.aborted,
        signal: this.#closing.signal,
      })
    try {
      return await write()
    } catch (error) {
      if (!isStoreFull(error)) throw error
    }
    const { world, keys } = this.#parts
    const fields = { queue: keys.name, job: delivery.id }
    world.logger.log(
      'warn',
      'the store is full: the worker waits until it can store the end of a job',
      fields,
    )
    const stored = untilRoom(world, this.#closing.signal, write)
    this.#unstored.add(stored)
    return await stored.finally(() => this.#unstored.delete(stored))
  }

  #announcement(lease: number | 'keep'): Operation {
    const { keys, program, settings } = this.#parts
    const capacity = this.#isDraining ? 0 : this.#concurrency
    const record: WorkerRecord = { capacity, program, settings }
    return { op: 'put', key: keys.of('workers', this.#name), value: jsonBytes(record), lease }
  }
}

/** Why the store did not take the writes of `atEnd`; `undefined` if it did. Throws what is no fault of the handler. */
async function refusalOf(
  write: Promise<number | undefined>,
  delivery: ActiveDelivery<unknown>,
): Promise<AlthingError | undefined> {
  try {
    if ((await write) !== undefined) return undefined
  } catch (error) {
    if (isAlthingError(error) && mistakes.has(error.code)) return error
    if (isAlthingError(error, 'no-space') && !isStoreFull(error)) return error
    throw error
  }
  if (delivery.compare.length === 1) throw staleToken(delivery.fence)
  return refusal('conflict', 'a condition of what it wrote at its end did not hold')
}

/** A result that cannot be kept ends the job with the dead: another attempt could not help. */
function resultText(result: unknown, store: Store): string {
  try {
    const text = resultJson('result', result)
    assertFits('result', Buffer.byteLength(text), limitsOf(store.capabilities))
    return text
  } catch (error) {
    throw reject(error as Error)
  }
}

/** Data of a version that this program does not know wait for one that does. */
async function dataIn<Payload>({ data, header }: Delivery, type: MessageType<Payload>): Promise<Payload> {
  try {
    return await type.decode({ data, type: header.type, version: header.version })
  } catch (error) {
    throw isAlthingError(error, 'incompatible-peer')
      ? retryAfter(newerAfterMs, error, { counts: false })
      : error
  }
}

function endedNow(id: string, delivery: ActiveDelivery<unknown>, atMs: number): Ended {
  const { record, attempt: attempts, isRetry } = delivery
  return { id, record, attempts, isRetry, atMs }
}
