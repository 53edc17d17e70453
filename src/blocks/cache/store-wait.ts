import { withAnySignal } from '../../core/base/any-signal.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { HealthView } from '../../core/contracts/store-health.ts'
import type { World } from '../../core/contracts/world.ts'
import type { ChangeFeed } from './change-feed.ts'
import type { UnsavedWrites } from './unsaved-writes.ts'

/** A broken subscription is the first sign of a dead server. For `forMs` after one, reads wait only `waitMs`. */
const afterBreak = { forMs: 2_000, waitMs: 50 }
const awayError = (): Error => refusal('unavailable', 'the store does not answer')

// Ends a cache's wait for the store as soon as the client finds the store slow, so that the source is asked instead.
// If write-behind values may exist, the source may be behind, so it waits until the store is down.
export class StoreWait {
  readonly #world: World
  readonly #health: HealthView | undefined
  readonly #feed: ChangeFeed
  readonly #unsaved: UnsavedWrites

  /** Without `health`, calls wait for their own timeouts. */
  constructor(world: World, health: HealthView | undefined, feed: ChangeFeed, unsaved: UnsavedWrites) {
    this.#world = world
    this.#health = health
    this.#feed = feed
    this.#unsaved = unsaved
  }

  /** Whether to do without the store: it is down, or it is slow and the source cannot be behind it. */
  get isAway(): boolean {
    return this.#health?.state === 'down' || (this.#health?.state === 'slow' && !this.#unsaved.mayExist)
  }

  /** Settles like `call`, or rejects early with `unavailable`. The call then continues in the background. */
  for<T>(call: Promise<T>, isRead = true): Promise<T> {
    if (this.#health === undefined) return call
    return new Promise((resolve, reject) => this.settle(call, resolve, reject, isRead))
  }

  /** Like `for`, for a caller that has its own promise. Every read passes here, so it creates no other. */
  settle<T>(
    call: Promise<T>,
    resolve: (value: T) => void,
    reject: (error: unknown) => void,
    isRead = true,
  ): void {
    if (this.#health === undefined) return void call.then(resolve, reject)
    const giveUp = (): void => reject(awayError())
    const stop = this.#health.follow(() => this.isAway && giveUp())
    const { clock, timers } = this.#world
    const { brokeAtMs } = this.#feed
    const followsBreak = isRead && brokeAtMs > -Infinity && clock.monotonicMs() - brokeAtMs < afterBreak.forMs
    const timer =
      followsBreak && !this.#unsaved.mayExist ? timers.after(afterBreak.waitMs, giveUp) : undefined
    if (this.isAway) giveUp()
    const end = <Outcome>(pass: (outcome: Outcome) => void, outcome: Outcome): void => {
      stop()
      timer?.cancel()
      pass(outcome)
    }
    call.then(
      (value) => end(resolve, value),
      (error: unknown) => end(reject, error),
    )
  }

  /** Like `for`, but cancels the change when it gives up. Otherwise the change could overtake a later one. */
  async forChange<T>(
    signal: AbortSignal | undefined,
    change: (signal: AbortSignal | undefined) => Promise<T>,
  ): Promise<T> {
    if (this.#health === undefined || signal?.aborted === true) return await change(signal)
    if (this.isAway) throw awayError()
    const cancellation = new AbortController()
    try {
      return await this.for(withAnySignal([signal, cancellation.signal], change), false)
    } catch (error) {
      cancellation.abort()
      throw error
    }
  }
}
