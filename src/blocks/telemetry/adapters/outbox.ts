import { Backoff } from '../../../core/base/backoff.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { asAlthingError, isAlthingError } from '../../../core/contracts/errors.ts'
import { settledWithin } from '../../../core/contracts/waiting.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'

export interface OutboxOptions<T> {
  readonly world: Pick<World, 'timers' | 'random' | 'logger'>
  /** For the log: `spans`. */
  readonly what: string
  /** Items are tried again after an error that says so (`retryable`), and in smaller batches after `too-large`. */
  send(items: readonly T[]): Promise<Rejection | void>
  /** An unreachable receiver is no warning. */
  readonly isQuiet?: boolean
}

/** The part of a batch that the receiver did not keep. */
export interface Rejection {
  readonly count: number
  readonly reason: string
}

export interface OutboxStats {
  readonly sent: number
  /** For want of room, or as nobody took them. */
  readonly dropped: number
  readonly waiting: number
}

const maxWaiting = 10_000
/** Few enough to be written without holding up the program. */
const maxBatch = 250
const gatherMs = 500
const pauses = { minMs: 500, maxMs: 30_000 }
/** For what waits when the program ends. */
const closeMs = 3_000

/** What is to be sent in batches, without its owner waiting. Bounded: what comes when it is full is dropped, and counted. */
export class Outbox<T> {
  readonly #options: OutboxOptions<T>
  readonly #backoff: Backoff
  #waiting: T[] = []
  #sent = 0
  #dropped = 0
  #reported = 0
  #timer: Timer | undefined
  #sending: Promise<void> | undefined
  #isClosed = false
  #isTroubled = false

  constructor(options: OutboxOptions<T>) {
    this.#options = options
    this.#backoff = new Backoff(options.world.random, pauses)
  }

  get stats(): OutboxStats {
    return { sent: this.#sent, dropped: this.#dropped, waiting: this.#waiting.length }
  }

  /** Returns at once. */
  add(items: readonly T[]): void {
    const room = this.#isClosed ? 0 : Math.max(0, maxWaiting - this.#waiting.length)
    this.#drop({
      count: Math.max(0, items.length - room),
      reason: `over ${maxWaiting} were waiting to be sent`,
    })
    for (const item of items.slice(0, room)) this.#waiting.push(item)
    if (this.#waiting.length > 0 && this.#sending === undefined) this.#arm(gatherMs)
  }

  /** Sends what waits, for some seconds at most. Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await settledWithin(this.#options.world, this.#sendAll(), closeMs)
    this.#dropped += this.#waiting.length
    this.#waiting = []
  }

  #arm(delayMs: number): void {
    this.#timer ??= this.#options.world.timers.after(delayMs, () => {
      this.#timer = undefined
      void this.#sendAll()
    })
  }

  #sendAll(): Promise<void> {
    this.#sending ??= this.#sendBatches().finally(() => {
      this.#sending = undefined
      if (this.#waiting.length > 0 && !this.#isClosed)
        this.#arm(this.#isTroubled ? this.#backoff.nextMs() : gatherMs)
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
        this.#isTroubled = false
        if (rejection) this.#drop(rejection)
        this.#backoff.reset()
      } catch (error) {
        if (isAlthingError(error, 'too-large') && batch.length > 1) {
          size = Math.ceil(batch.length / 2)
          continue
        }
        this.#tell(error)
        if (asAlthingError(error).retryable) return
        this.#dropped += batch.length
      }
      this.#waiting.splice(0, batch.length)
      size = Math.min(maxBatch, Math.ceil(size * 1.25))
    }
  }

  /** Logs whenever the total has doubled. An outage has its own line. */
  #drop({ count, reason }: Rejection): void {
    this.#dropped += count
    if (count === 0 || this.#isClosed || this.#isTroubled || this.#dropped < 2 * this.#reported) return
    this.#reported = this.#dropped
    const { world, what } = this.#options
    world.logger.log('warn', `some exported ${what} were dropped`, { total: this.#dropped, reason })
  }

  /** Once for all failures in a row. */
  #tell(error: unknown): void {
    if (this.#isTroubled) return
    this.#isTroubled = true
    const { world, what, isQuiet } = this.#options
    world.logger.log(
      isQuiet === true && asAlthingError(error).retryable ? 'debug' : 'warn',
      `could not export ${what} to the telemetry receiver; check that it is reachable`,
      { reason: errorText(error) },
    )
  }
}
