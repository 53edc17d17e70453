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

const pauses = { minMs: 50, maxMs: 2_000 }
/** A change that a lossy source has not delivered by then is lost. */
const lostAfterMs = 1_000

export interface ChangeFeedOptions {
  readonly source: ChangeSource
  readonly world: World
  readonly signal: AbortSignal
  readonly hear: (change: CacheChange, revision: number) => void
}

/**
 * Hears of every change of any cache, in order. After a gap {@link epoch} is another, and what was read in an earlier one
 * is no longer followed. While it is used it also asks the store for the newest number, and so knows at which time it had heard everything.
 */
export class ChangeFeed {
  /** 0: nothing is followed yet. */
  epoch = 0
  /** All changes that were acknowledged before this monotonic time have been heard. */
  completeAtMs = Number.NEGATIVE_INFINITY
  /** When a subscription that had worked ended, unless a new one works. */
  brokeAtMs = Number.NEGATIVE_INFINITY
  readonly #options: ChangeFeedOptions
  #heard: readonly number[] = []
  #asked: { readonly newest: readonly number[]; readonly atMs: number } | undefined
  #everyMs = Number.POSITIVE_INFINITY
  #isUsed = false
  #isAsking = false
  #following: AbortController | undefined

  constructor(options: ChangeFeedOptions) {
    this.#options = options
    void detached(() => this.#follow())
  }

  /** From now on {@link completeAtMs} is to be at most so old while the feed is used. */
  keepWithin(ms: number): void {
    this.#everyMs = Math.min(this.#everyMs, ms / 4)
  }

  /** Something that is followed was served, or could have been. */
  used(): void {
    this.#isUsed = true
    if (!this.#isAsking) void detached(() => this.#ask())
  }

  async #ask(): Promise<void> {
    const { source, world, signal } = this.#options
    this.#isAsking = true
    while (this.#isUsed && !signal.aborted) {
      this.#isUsed = false
      const atMs = world.clock.monotonicMs()
      const following = this.#following
      const heard = [...this.#heard]
      try {
        const newest = await source.newest({ signal, timeoutMs: this.#everyMs * 2 })
        if (following !== undefined && following === this.#following) {
          const unheard = source.isLossy ? this.#asked : undefined
          const isLost = unheard !== undefined && atMs - unheard.atMs > lostAfterMs
          // The store may also have lost what was heard before.
          if (isLost || isBehind(newest, heard)) following.abort()
          else this.#asked = unheard ?? { newest, atMs }
          this.#compare()
        }
      } catch {
        // No answer: what is known grows older.
      }
      await pause(forUpkeep(world), this.#everyMs, signal)
    }
    this.#isAsking = false
  }

  #compare(): void {
    if (this.#asked === undefined || isBehind(this.#heard, this.#asked.newest)) return
    this.completeAtMs = Math.max(this.completeAtMs, this.#asked.atMs)
    this.#asked = undefined
  }

  async #follow(): Promise<void> {
    const { world, signal } = this.#options
    const backoff = new Backoff(world.random, pauses)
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

  /** Until a gap. */
  async #followOnce(onSuccess: () => void): Promise<void> {
    const { source, world, signal, hear } = this.#options
    const atMs = world.clock.monotonicMs()
    const following = new AbortController()
    const began = (heard: readonly number[]): void => {
      this.#heard = heard
      this.#asked = undefined
      this.#following = following
      this.epoch++
      this.completeAtMs = atMs
      this.brokeAtMs = Number.NEGATIVE_INFINITY
      onSuccess()
    }
    try {
      await withAnySignal([signal, following.signal], (either) =>
        source
          .follow({ began, hear, advanced: () => this.#compare() }, either)
          .finally(() => following.abort()),
      )
    } finally {
      if (this.#following !== undefined) this.brokeAtMs = world.clock.monotonicMs()
      this.#following = undefined
      this.epoch++
    }
  }
}

function isBehind(numbers: readonly number[], others: readonly number[]): boolean {
  return numbers.some((each, partition) => each < (others[partition] ?? 0))
}
