import { detached } from '../../core/base/async-context.ts'
import { Backoff } from '../../core/base/backoff.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Store, Watch, WatchBatch } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { type CacheChange, changesKey, decodeChange } from './cache-keys.ts'

const pauses = { minMs: 50, maxMs: 2_000 }

export interface ChangeFeedOptions {
  readonly store: Store
  readonly world: World
  readonly signal: AbortSignal
  hear(change: CacheChange, revision: number): void
}

/**
 * Hears of every change of any cache, in order. Each has a number, the version of the key that is written with it. After a gap {@link epoch} is another, and what was read in an earlier one
 * is no longer followed. While it is used it also asks the store for the newest number, and so knows at which time it had heard everything.
 */
export class ChangeFeed {
  /** 0: nothing is followed yet. */
  epoch = 0
  /** All changes that were acknowledged before this monotonic time have been heard. */
  completeAtMs = Number.NEGATIVE_INFINITY
  readonly #options: ChangeFeedOptions
  #heard = 0
  #asked: { readonly version: number; readonly atMs: number } | undefined
  #everyMs = Number.POSITIVE_INFINITY
  #isUsed = false
  #isAsking = false
  #watch: Watch | undefined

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
    const { store, world, signal } = this.#options
    this.#isAsking = true
    while (this.#isUsed && !signal.aborted) {
      this.#isUsed = false
      const atMs = world.clock.monotonicMs()
      const [watch, heard] = [this.#watch, this.#heard]
      try {
        const { kvs } = await store.range({ key: changesKey }, { signal, timeoutMs: this.#everyMs * 2 })
        const version = kvs[0]?.version ?? 0
        if (watch !== undefined && watch === this.#watch) {
          // The store has lost what was heard before: it is followed anew.
          if (version < heard) watch.close()
          else this.#asked = { version, atMs }
          this.#compare()
        }
      } catch {
        // No answer: what is known grows older.
      }
      await pause(world, this.#everyMs, signal)
    }
    this.#isAsking = false
  }

  #compare(): void {
    if (this.#asked === undefined || this.#heard < this.#asked.version) return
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
        world.logger.log('debug', 'changes of caches cannot be heard for now', { error: String(error) })
      }
      await pause(world, backoff.nextMs(), signal)
    }
  }

  /** Until a gap. */
  async #followOnce(onSuccess: () => void): Promise<void> {
    const { store, world, signal } = this.#options
    const atMs = world.clock.monotonicMs()
    const { kvs, revision } = await store.range({ key: changesKey }, { signal })
    this.#heard = kvs[0]?.version ?? 0
    this.#asked = undefined
    this.epoch++
    this.completeAtMs = atMs
    onSuccess()
    const watch = store.watch({ key: changesKey, fromRevision: revision + 1, signal })
    this.#watch = watch
    try {
      for await (const batch of watch) if (!this.#hearAll(batch)) return
    } finally {
      watch.close()
      this.#watch = undefined
      this.epoch++
    }
  }

  /** False after a gap. */
  #hearAll(batch: WatchBatch): boolean {
    if (batch.kind === 'resync') return false
    if (batch.kind !== 'events') return true
    for (const event of batch.events) {
      if (event.type === 'delete' || event.kv.version !== this.#heard + 1) return false
      this.#heard = event.kv.version
      const change = decodeChange(event.kv.value)
      if (change !== undefined) this.#options.hear(change, event.kv.modRevision)
    }
    this.#compare()
    return true
  }
}
