import { detached } from '../../core/base/async-context.ts'
import { Backoff } from '../../core/base/backoff.ts'
import type { KeyOrder } from './key-order.ts'
import { keySegment } from '../../core/block/names.ts'
import { loopFailed } from '../../core/contracts/background-failure.ts'
import { pause, settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { segmentOf } from './cache-keys.ts'
import type { SharedLevel } from './shared-entries.ts'

/** Invalidates one key, one tag, or else all entries. */
export type Invalidation = { readonly key: string } | { readonly tag: string } | Record<never, never>

/** Beyond this, the whole cache is cleared instead. */
export const maxUnsent = 10_000
const sentAtOnce = 100
const retryPauses = { minMs: 50, maxMs: 500 }
const lastTryMs = 1_000
const closedWarning = 'a cache was closed with unsent invalidations; clear it, or old values may be served'

/** One cache's invalidations that failed in an outage. They are retried until they succeed or the cache closes. */
export class UnsentInvalidations {
  readonly #world: World
  readonly #name: string
  readonly #shared: SharedLevel<unknown>
  readonly #order: KeyOrder
  readonly #keys = new Map<string, Invalidation>()
  /** Tags, and `''` for all entries. A tag's keys are unknown here, so it counts for every key. */
  readonly #tagsOrAll = new Map<string, Invalidation>()
  readonly #closing = new AbortController()
  #sending: Promise<void> | undefined

  constructor(world: World, name: string, shared: SharedLevel<unknown>, order: KeyOrder) {
    this.#world = world
    this.#name = name
    this.#shared = shared
    this.#order = order
  }

  /** Whether the shared level may hold an outdated value of this key. */
  covers(key: string): boolean {
    return this.#tagsOrAll.size > 0 || this.#keys.has(key)
  }

  /** Throws `invalid-argument` for a bad key or tag, which no retry would help. */
  add(invalidation: Invalidation): void {
    if ('key' in invalidation) segmentOf(invalidation.key)
    if ('tag' in invalidation) keySegment('tag', invalidation.tag)
    const [unsent, id] = this.#placeOf(invalidation)
    unsent.set(id, invalidation)
    if (this.#size > maxUnsent) {
      this.#keys.clear()
      this.#tagsOrAll.clear()
      this.#tagsOrAll.set('', {})
    }
    this.#sending ??= detached(() => this.#keepSending())
  }

  /** Runs a change that includes this invalidation. Its success drops an earlier unsent one, but no later one. */
  async settling<Result>(invalidation: Invalidation, change: () => Promise<Result>): Promise<Result> {
    const [unsent, id] = this.#placeOf(invalidation)
    const failed = unsent.get(id)
    const result = await change()
    if (unsent.get(id) === failed) unsent.delete(id)
    return result
  }

  async close(): Promise<void> {
    if (this.#sending !== undefined) await settledWithin(this.#world, this.#sending, lastTryMs)
    this.#closing.abort()
    if (this.#size > 0) this.#world.logger.log('warn', closedWarning, { cache: this.#name })
  }

  get #size(): number {
    return this.#keys.size + this.#tagsOrAll.size
  }

  #placeOf(invalidation: Invalidation): [Map<string, Invalidation>, string] {
    return 'key' in invalidation
      ? [this.#keys, invalidation.key]
      : [this.#tagsOrAll, 'tag' in invalidation ? invalidation.tag : '']
  }

  async #keepSending(): Promise<void> {
    const { signal } = this.#closing
    const backoff = new Backoff(this.#world.random, retryPauses)
    // After a failure, send just one to find out whether the store is back.
    for (let count = 1; this.#size > 0 && !signal.aborted;) {
      try {
        const unsent = [...this.#tagsOrAll.values(), ...this.#keys.values()]
        await Promise.all(unsent.slice(0, count).map(this.#send))
        count = sentAtOnce
      } catch (error) {
        count = 1
        const subject = { cache: this.#name }
        await loopFailed(this.#world, signal, 'could not send cache invalidations; retrying', error, subject)
        await pause(this.#world, backoff.nextMs(), signal)
      }
    }
    this.#sending = undefined
  }

  /** Waits for the changes in flight first, which may make this invalidation needless. */
  readonly #send = async (invalidation: Invalidation): Promise<void> => {
    const [unsent, id] = this.#placeOf(invalidation)
    const { before, end } = this.#order.enter('key' in invalidation ? invalidation.key : undefined)
    try {
      await before
      if (unsent.get(id) === invalidation)
        await this.settling(invalidation, () => this.#invalidate(invalidation))
    } finally {
      end()
    }
  }

  #invalidate(invalidation: Invalidation): Promise<unknown> {
    const call = { signal: this.#closing.signal }
    if ('key' in invalidation) return this.#shared.delete(invalidation.key, call)
    return 'tag' in invalidation
      ? this.#shared.deleteTagged(invalidation.tag, call)
      : this.#shared.clear(call)
  }
}
