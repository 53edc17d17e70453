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
  /** Failures tell their `outcome`. */
  readonly isMutation: boolean
  /** Batches on their way at the same time. */
  readonly maxSent: number
  /** Requests of one batch (default 256). */
  readonly requestsMax?: number
  /**
   * A batch of more requests takes only half of those that wait. Callers then work on one half's replies while the
   * server works on the other half, instead of taking turns with it. Default: never.
   */
  readonly halvesAbove?: number
  /**
   * Turns of the event loop after which answered callers are usually back. A small batch waits for them. Otherwise callers
   * form two groups that take turns, and each request waits for two syncs. Default 0.
   */
  readonly gatherTurns?: number
}

/** Of one batch. A single request may be larger. */
const maxBatchBytes = 4 * 1024 * 1024
/** Requests, and bytes of them, that may wait. Past it: `overloaded`. */
const maxWaiting = 20_000
const maxWaitingBytes = 256 * 1024 * 1024

interface Waiting<Request, Reply> {
  readonly request: Request
  readonly bytes: number
  readonly settle: Settle<Reply>
  /** The call is over for its caller. */
  isOver: boolean
  /** In which it was sent. */
  batch: Batch<Request, Reply> | undefined
}

interface Batch<Request, Reply> {
  readonly number: number
  /** From the first attempt on that may have been applied they stay the same. */
  entries: readonly Waiting<Request, Reply>[]
  /** An attempt was sent of which it is not known, and will not become known but by another's answer, whether it was applied. */
  isAmbiguous: boolean
  attempt: Attempt | undefined
  wait: Timer | undefined
}

/**
 * Requests of one client on their way to a server: what gathers while calls are under way goes out together in the next. So many callers share one journey, and one sync of the disk. A batch whose fate is unknown is sent
 * again, under its number, until there is an answer or nobody waits for one any more.
 */
export class BatchQueue<Request, Reply, Call, Answer> {
  readonly #calls: Calls<Call, Answer>
  readonly #batches: Batches<Request, Reply, Call, Answer>
  readonly #options: BatchQueueOptions
  readonly #sent = new Set<Batch<Request, Reply>>()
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
      defer: (start) => queueMicrotask(start),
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
      this.#waiting.add(entry)
    })
  }

  close(): void {
    this.#isClosed = true
    const entries = [...this.#waiting.clear(), ...[...this.#sent].flatMap((batch) => batch.entries)]
    for (const entry of entries) {
      const outcome = this.#outcomeOf(entry)
      settleWith(entry, () => entry.settle.reject(closedError(outcome)))
    }
    for (const batch of this.#sent) giveUp(batch)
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
    this.#sent.add(batch)
    await this.#send(batch)
    this.#sent.delete(batch)
    const { gatherTurns = 0, halvesAbove = Infinity } = this.#options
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
        const mayBeDone = attempt.wasSent && error.outcome !== 'none'
        if (mayBeDone) batch.isAmbiguous = true
        if (!mayPass(error)) return this.#refuse(batch, error)
        // An attempt that its callers abandoned says nothing about the server.
        if (isWanted(batch)) this.#lastError = error
      }
      batch.attempt = undefined
      await this.#pause(batch, this.#calls.retryMs(failures))
    }
  }

  /** At the last moment: whoever gave up before was told that nothing was done, and nothing is. */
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
    // The server has stopped before them: they are the first of the next.
    const left = batch.entries.slice(replies.length).filter((entry) => !entry.isOver)
    for (const entry of left) entry.batch = undefined
    this.#waiting.putBack(left)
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

  /** Of a call that is given up now. */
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

interface AnyBatch {
  readonly entries: readonly { readonly isOver: boolean }[]
  readonly attempt: Attempt | undefined
  readonly wait: Timer | undefined
}

function isWanted(batch: AnyBatch): boolean {
  return batch.entries.some((entry) => !entry.isOver)
}

function giveUp(batch: AnyBatch): void {
  batch.attempt?.abandon()
  batch.wait?.cancel()
}

function settleWith(entry: { isOver: boolean }, settle: () => void): void {
  if (entry.isOver) return
  entry.isOver = true
  settle()
}
