// Receives every change of any cache, in order, so that this process can drop outdated values from memory. After a
// gap, `epoch` changes, and values read in an earlier epoch are no longer tracked. While the caches are in use, it
// also polls the newest change number, and so knows the last time at which it had received everything.
import { forUpkeep } from '../../core/contracts/beat.ts'
import { withAnySignal } from '../../core/base/any-signal.ts'
import { detached } from '../../core/base/async-context.ts'
import { Backoff } from '../../core/base/backoff.ts'
import { loopFailed } from '../../core/contracts/background-failure.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import type { CacheChange } from './cache-keys.ts'
import type { ChangeSource } from './change-sources.ts'

const retryPauses = { minMs: 50, maxMs: 2_000 }
/** A change that a lossy source has not delivered within this time counts as lost. */
const lostAfterMs = 1_000

export interface ChangeFeedOptions {
  readonly source: ChangeSource
  readonly world: World
  readonly signal: AbortSignal
  readonly hear: (change: CacheChange, revision: number) => void
}

export class ChangeFeed {
  /** 0 until the first subscription works. */
  epoch = 0
  /** All changes that were acknowledged before this monotonic time have been received. */
  completeAtMs = Number.NEGATIVE_INFINITY
  /** When the last working subscription ended. Reset once a new one works. */
  brokeAtMs = Number.NEGATIVE_INFINITY
  readonly #options: ChangeFeedOptions
  /** The number of the last change received from each partition. `#polled` has those that are still to come. */
  #received: readonly number[] = []
  #polled: { readonly newest: readonly number[]; readonly atMs: number } | undefined
  #everyMs = Number.POSITIVE_INFINITY
  #isUsed = false
  #isPolling = false
  #subscription: AbortController | undefined

  constructor(options: ChangeFeedOptions) {
    this.#options = options
    void detached(() => this.#follow())
  }

  /** Polls often enough that {@link completeAtMs} is at most this old while the feed is in use. */
  keepWithin(ms: number): void {
    this.#everyMs = Math.min(this.#everyMs, ms / 4)
  }

  /** Call it whenever a value in memory is read. Polling continues only while that happens. */
  used(): void {
    this.#isUsed = true
    if (!this.#isPolling) void detached(() => this.#poll())
  }

  async #poll(): Promise<void> {
    const { source, world, signal } = this.#options
    this.#isPolling = true
    while (this.#isUsed && !signal.aborted) {
      this.#isUsed = false
      const atMs = world.clock.monotonicMs()
      const following = this.#subscription
      const receivedBefore = [...this.#received]
      try {
        const newest = await source.newest({ signal, timeoutMs: this.#everyMs * 2 })
        if (following !== undefined && following === this.#subscription) {
          // With a lossy source, the oldest unconfirmed poll stays, so that a missing change shows by its age.
          const outstanding = source.isLossy ? this.#polled : undefined
          const isLost = outstanding !== undefined && atMs - outstanding.atMs > lostAfterMs
          // If the store is behind what was received, it has lost changes. Either way, the feed starts a new epoch.
          if (isLost || isBehind(newest, receivedBefore)) following.abort()
          else this.#polled = outstanding ?? { newest, atMs }
          this.#noteIfComplete()
        }
      } catch {
        // The store did not answer, so `completeAtMs` stays behind.
      }
      await pause(forUpkeep(world), this.#everyMs, signal)
    }
    this.#isPolling = false
  }

  #noteIfComplete(): void {
    if (this.#polled === undefined || isBehind(this.#received, this.#polled.newest)) return
    this.completeAtMs = Math.max(this.completeAtMs, this.#polled.atMs)
    this.#polled = undefined
  }

  async #follow(): Promise<void> {
    const { world, signal } = this.#options
    const backoff = new Backoff(world.random, retryPauses)
    while (!signal.aborted) {
      try {
        await this.#followOnce(() => backoff.reset())
      } catch (error) {
        if (signal.aborted || isAlthingError(error, 'closed')) return
        await loopFailed(world, signal, 'could not watch for cache invalidations; retrying', error)
      }
      await pause(world, backoff.nextMs(), signal)
    }
  }

  /** Follows the changes until there is a gap. */
  async #followOnce(onSuccess: () => void): Promise<void> {
    const { source, world, signal, hear } = this.#options
    const atMs = world.clock.monotonicMs()
    const following = new AbortController()
    const began = (heard: readonly number[]): void => {
      this.#received = heard
      this.#polled = undefined
      this.#subscription = following
      this.epoch++
      this.completeAtMs = atMs
      this.brokeAtMs = Number.NEGATIVE_INFINITY
      onSuccess()
    }
    try {
      await withAnySignal([signal, following.signal], (either) =>
        source
          .follow({ began, hear, advanced: () => this.#noteIfComplete() }, either)
          .finally(() => following.abort()),
      )
    } finally {
      if (this.#subscription !== undefined) this.brokeAtMs = world.clock.monotonicMs()
      this.#subscription = undefined
      this.epoch++
    }
  }
}

function isBehind(numbers: readonly number[], others: readonly number[]): boolean {
  return numbers.some((each, partition) => each < (others[partition] ?? 0))
}
