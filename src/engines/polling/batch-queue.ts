import { BurstTracker } from '../../core/admission/burst-tracker.ts'
import { Batcher } from '../../core/base/batcher.ts'
import { AlthingError, asAlthingError, type Outcome, withOutcome } from '../../core/contracts/errors.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { Timer } from '../../core/contracts/world.ts'
import { closedError } from '../../cluster/store/command-store.ts'
import { type Settle, withDeadline } from '../../cluster/store/deadline.ts'
import { type Attempt, type Calls, mayPass } from './calls.ts'
import type { Batches } from './server.ts'

export interface BatchQueueOptions {
  /** Whether the requests change the store. Their errors then carry an `outcome`. */
  readonly isMutation: boolean
  /** The most batches in flight at once. */
  readonly maxSent: number
  /** The most requests in one batch. Default: 256. */
  readonly requestsMax?: number
  /**
   * A batch of more requests takes only half of those that wait. Callers then work on one half's replies while the
   * server works on the other half, instead of taking turns with it. Default: never.
   */
  readonly halvesAbove?: number
  /**
   * The event loop turns after which callers that got a reply usually send their next request. A small batch waits
   * that long. Otherwise callers form two groups that take turns, and each request waits for two syncs. Default: 0.
   */
  readonly gatherTurns?: number
}

/** A batch with a single request may be larger than this. */
const maxBatchBytes = 4 * 1024 * 1024
/** When more requests or bytes than this wait, `submit` rejects with `overloaded`. */
const maxWaiting = 20_000
const maxWaitingBytes = 256 * 1024 * 1024

interface Waiting<Request, Reply> {
  readonly request: Request
  readonly bytes: number
  readonly settle: Settle<Reply>
  /** Whether the caller has its result, or has given up. */
  isOver: boolean
  /** The batch in which the request was sent. */
  batch: Batch<Request, Reply> | undefined
}

interface Batch<Request, Reply> {
  readonly number: number
  /** The entries no longer change once an attempt may have been applied. */
  entries: readonly Waiting<Request, Reply>[]
  /** Whether an attempt may have been applied. Only the answer to a retry can settle that. */
  isAmbiguous: boolean
  attempt: Attempt | undefined
  wait: Timer | undefined
}

/**
 * Sends one client's requests to a server in batches. Requests that arrive while calls are in flight go out together
 * in the next call, and so share one round trip and one disk sync. A batch with an unknown outcome is retried under
 * the same number, until the server answers or every caller has given up.
 */
export class BatchQueue<Request, Reply, Call, Answer> {
  readonly #calls: Calls<Call, Answer>
  readonly #batches: Batches<Request, Reply, Call, Answer>
  readonly #options: BatchQueueOptions
  #sent: readonly Batch<Request, Reply>[] = []
  readonly #waiting: Batcher<Waiting<Request, Reply>>
  readonly #bursts: BurstTracker
  #number = 0
  #isClosed = false
  #lastError: AlthingError | undefined

  constructor(
    calls: Calls<Call, Answer>,
    batches: Batches<Request, Reply, Call, Answer>,
    options: BatchQueueOptions,
  ) {
    this.#calls = calls
    this.#batches = batches
    this.#options = options
    this.#bursts = new BurstTracker(calls.world)
    const { requestsMax = 256, halvesAbove = requestsMax } = options
    this.#waiting = new Batcher({
      lanes: options.maxSent,
      bytesMax: maxBatchBytes,
      bytesOf: ({ bytes }) => bytes,
      maxCount: ({ length }) => Math.min(requestsMax, Math.max(halvesAbove, Math.ceil(length / 2))),
      // A promise costs less than `queueMicrotask`, which creates an async resource.
      defer: (start) => void Promise.resolve().then(start),
      run: (entries) => this.#sendNew(entries),
    })
  }

  submit(request: Request, options: CallOptions): Promise<Reply> {
    if (this.#isClosed) return Promise.reject(closedError(this.#outcomeOf(undefined)))
    const bytes = this.#batches.bytesOf(request)
    if (this.#waiting.length >= maxWaiting || this.#waiting.bytes + bytes > maxWaitingBytes) {
      return Promise.reject(this.#overloaded())
    }
    let entry: Waiting<Request, Reply> | undefined
    const bound = {
      timeoutMs: options.timeoutMs ?? this.#calls.timeoutMs,
      bursts: this.#bursts,
      health: this.#calls.health,
      isWrite: this.#options.isMutation,
      outcome: () => this.#outcomeOf(entry),
      lastError: () => this.#lastError,
      abandoned: () => {
        if (entry !== undefined) this.#abandon(entry)
      },
    }
    return withDeadline<Reply>(this.#calls.world, options, bound, (settle) => {
      entry = { request, bytes, settle, isOver: false, batch: undefined }
      this.#enqueue(entry)
    })
  }

  /** Whether no request waits for a batch, or is in one. */
  get isIdle(): boolean {
    return this.#waiting.length + this.#sent.length === 0
  }

  close(): void {
    this.#isClosed = true
    const entries = [...this.#waiting.clear(), ...this.#sent.flatMap((batch) => batch.entries)]
    for (const entry of entries) {
      const outcome = this.#outcomeOf(entry)
      settleWith(entry, () => entry.settle.reject(closedError(outcome)))
    }
    for (const batch of this.#sent) giveUp(batch)
  }

  #enqueue(entry: Waiting<Request, Reply>): void {
    const reply = this.isIdle ? this.#batches.readAlone?.(entry.request) : undefined
    if (reply === undefined) return this.#waiting.add(entry)
    reply.then(
      (value) => settleWith(entry, () => entry.settle.resolve(value)),
      () => {
        if (this.#isClosed) settleWith(entry, () => entry.settle.reject(closedError()))
        else if (!entry.isOver) this.#waiting.add(entry)
      },
    )
  }

  async #sendNew(entries: readonly Waiting<Request, Reply>[]): Promise<void> {
    const batch: Batch<Request, Reply> = {
      number: ++this.#number,
      entries,
      isAmbiguous: false,
      attempt: undefined,
      wait: undefined,
    }
    for (const entry of entries) entry.batch = batch
    this.#sent = [...this.#sent, batch]
    await this.#send(batch)
    this.#sent = this.#sent.filter((each) => each !== batch)
    const { gatherTurns = 0, halvesAbove = Infinity } = this.#options
    // A lone caller has no others to wait for.
    if (entries.length + this.#waiting.length === 1) return
    for (let turn = 0; turn < gatherTurns && this.#waiting.length < halvesAbove; turn++)
      await new Promise<void>((resolve) => this.#calls.world.timers.immediate(resolve))
  }

  async #send(batch: Batch<Request, Reply>): Promise<void> {
    for (let failures = 0; isWanted(batch); failures++) {
      const attempt = this.#calls.attempt()
      attempt.series = this
      batch.attempt = attempt
      try {
        this.#answer(batch, await this.#calls.run(() => this.#compose(batch), attempt))
        return
      } catch (cause) {
        const error = asAlthingError(cause)
        const mayBeApplied = attempt.wasSent && error.outcome !== 'none'
        if (mayBeApplied) batch.isAmbiguous = true
        if (!mayPass(error)) return this.#refuse(batch, error)
        // An attempt that its callers abandoned says nothing about the server.
        if (isWanted(batch)) this.#lastError = error
      }
      batch.attempt = undefined
      await this.#pause(batch, this.#calls.retryMs(failures))
    }
  }

  /** Runs just before sending. It drops the requests whose callers gave up, since they were told `outcome: 'none'`. */
  #compose(batch: Batch<Request, Reply>): Call {
    if (!batch.isAmbiguous) batch.entries = batch.entries.filter((entry) => !entry.isOver)
    return this.#batches.callOf(requestsOf(batch), batch.number, batch.isAmbiguous)
  }

  #answer(batch: Batch<Request, Reply>, answer: Answer): void {
    this.#lastError = undefined
    const replies = this.#batches.repliesOf(answer, requestsOf(batch))
    for (const [i, reply] of replies.entries()) {
      const entry = batch.entries[i] as Waiting<Request, Reply>
      settleWith(entry, () => entry.settle.resolve(reply))
    }
    if (replies.length === batch.entries.length) return
    // The server stopped before these requests, so they go first in the next batch.
    const unanswered = batch.entries.slice(replies.length).filter((entry) => !entry.isOver)
    for (const entry of unanswered) entry.batch = undefined
    this.#waiting.putBack(unanswered)
  }

  #refuse(batch: Batch<Request, Reply>, error: AlthingError): void {
    const stated = this.#options.isMutation
      ? withOutcome(error, batch.isAmbiguous ? 'unknown' : 'none')
      : error
    for (const entry of batch.entries) settleWith(entry, () => entry.settle.reject(stated))
  }

  #pause(batch: Batch<Request, Reply>, ms: number): Promise<void> {
    if (!isWanted(batch)) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = this.#calls.world.timers.after(ms, resolve)
      batch.wait = {
        cancel: () => {
          timer.cancel()
          resolve()
        },
      }
    })
  }

  #abandon(entry: Waiting<Request, Reply>): void {
    entry.isOver = true
    const { batch } = entry
    if (batch === undefined) this.#waiting.remove(entry)
    else if (!isWanted(batch)) giveUp(batch)
  }

  /** The outcome to report if the caller gives up now. */
  #outcomeOf(entry: Waiting<Request, Reply> | undefined): Outcome | undefined {
    if (!this.#options.isMutation) return undefined
    const batch = entry?.batch
    if (batch === undefined) return 'none'
    return batch.isAmbiguous || batch.attempt?.wasSent === true ? 'unknown' : 'none'
  }

  #overloaded(): AlthingError {
    return new AlthingError(
      'overloaded',
      `more than ${maxWaiting} requests, or ${maxWaitingBytes} bytes of requests, are already waiting for the server; retry later`,
      { details: { limit: maxWaiting }, ...(this.#options.isMutation ? { outcome: 'none' as const } : {}) },
    )
  }
}

function requestsOf<Request, Reply>({ entries }: Batch<Request, Reply>): readonly Request[] {
  return entries.map(({ request }) => request)
}

function isWanted(batch: Batch<unknown, unknown>): boolean {
  return batch.entries.some((entry) => !entry.isOver)
}

function giveUp(batch: Batch<unknown, unknown>): void {
  batch.attempt?.abandon()
  batch.wait?.cancel()
}

function settleWith(entry: { isOver: boolean }, settle: () => void): void {
  if (entry.isOver) return
  entry.isOver = true
  settle()
}
