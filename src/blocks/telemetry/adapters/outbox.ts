import { Backoff } from '../../../core/base/backoff.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { asAlthingError, isAlthingError } from '../../../core/contracts/errors.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

export interface OutboxOptions<T> {
  readonly world: Pick<World, 'timers' | 'random' | 'logger'>
  /** What the items are called in the log, such as `traces`. */
  readonly what: string
  /** Sends a batch. It is retried after a `retryable` error, and in smaller batches after `too-large`. */
  send(items: readonly T[]): Promise<Rejection | void>
  /** Logs an unreachable receiver at debug level instead of as a warning. */
  readonly isQuiet?: boolean
}

/** The part of a batch that the receiver did not keep. */
export interface Rejection {
  readonly count: number
  readonly reason: string
}

export interface OutboxStats {
  readonly sent: number
  /** The items dropped because the outbox was full or the receiver refused them. */
  readonly dropped: number
  readonly waiting: number
}

const maxWaiting = 10_000
/** A batch is small enough to be encoded without holding up the program. */
const maxBatch = 250
/** How long items are gathered before they are sent. */
const gatherMs = 500
const retryBackoff = { minMs: 500, maxMs: 30_000 }
/** How long `close` waits for the remaining items to be sent. */
const closeMs = 3_000

/** A bounded queue that sends items in batches, in the background. When full, it drops and counts new items. */
export class Outbox<T> {
  readonly #options: OutboxOptions<T>
  readonly #backoff: Backoff
  #waiting: T[] = []
  #sent = 0
  #dropped = 0
  /** The value of `#dropped` when it was last logged. */
  #droppedAtLastLog = 0
  #timer: Timer | undefined
  #sending: Promise<void> | undefined
  #isClosed = false
  #isFailing = false

  constructor(options: OutboxOptions<T>) {
    this.#options = options
    this.#backoff = new Backoff(options.world.random, retryBackoff)
  }

  get stats(): OutboxStats {
    return { sent: this.#sent, dropped: this.#dropped, waiting: this.#waiting.length }
  }

  add(items: readonly T[]): void {
    const room = this.#isClosed ? 0 : Math.max(0, maxWaiting - this.#waiting.length)
    const count = Math.max(0, items.length - room)
    this.#drop({ count, reason: `over ${maxWaiting} were waiting to be sent` })
    for (const item of items.slice(0, room)) this.#waiting.push(item)
    if (this.#waiting.length > 0 && this.#sending === undefined) this.#sendAfter(gatherMs)
  }

  /** Sends the waiting items, for a few seconds at most. Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await settledWithin(this.#options.world, this.#sendAll(), closeMs)
    this.#dropped += this.#waiting.length
    this.#waiting = []
  }

  #sendAfter(delayMs: number): void {
    this.#timer ??= this.#options.world.timers.after(delayMs, () => {
      this.#timer = undefined
      void this.#sendAll()
    })
  }

  #sendAll(): Promise<void> {
    this.#sending ??= this.#sendBatches().finally(() => {
      this.#sending = undefined
      if (this.#waiting.length > 0 && !this.#isClosed)
        this.#sendAfter(this.#isFailing ? this.#backoff.nextMs() : gatherMs)
    })
    return this.#sending
  }

  async #sendBatches(): Promise<void> {
    let size = maxBatch
    while (this.#waiting.length > 0) {
      const batch = this.#waiting.slice(0, size)
      try {
        const rejection = await this.#options.send(batch)
        this.#sent += batch.length - (rejection?.count ?? 0)
        this.#isFailing = false
        if (rejection) this.#drop(rejection)
        this.#backoff.reset()
      } catch (error) {
        if (isAlthingError(error, 'too-large') && batch.length > 1) {
          size = Math.ceil(batch.length / 2)
          continue
        }
        this.#logFailure(error)
        if (asAlthingError(error).retryable) return
        this.#dropped += batch.length
      }
      this.#waiting.splice(0, batch.length)
      // After `too-large`, the batches grow back gradually.
      size = Math.min(maxBatch, Math.ceil(size * 1.25))
    }
  }

  /** Counts dropped items, and logs whenever the total has doubled. An outage is logged separately. */
  #drop({ count, reason }: Rejection): void {
    this.#dropped += count
    if (count === 0 || this.#isClosed || this.#isFailing || this.#dropped < 2 * this.#droppedAtLastLog) return
    this.#droppedAtLastLog = this.#dropped
    const { world, what } = this.#options
    world.logger.log('warn', `some exported ${what} were dropped`, { total: this.#dropped, reason })
  }

  /** Logs only the first of consecutive failures. */
  #logFailure(error: unknown): void {
    if (this.#isFailing) return
    this.#isFailing = true
    const { world, what, isQuiet } = this.#options
    world.logger.log(
      isQuiet === true && asAlthingError(error).retryable ? 'debug' : 'warn',
      `could not export ${what} to the telemetry receiver; check that it is reachable`,
      { reason: errorText(error) },
    )
  }
}
