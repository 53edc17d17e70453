import { detached } from '../../core/base/async-context.ts'
import { Backoff } from '../../core/base/backoff.ts'
import type { KeyOrder } from './key-order.ts'
import { keySegment } from '../../core/block/names.ts'
import { loopFailed } from '../../core/contracts/background-failure.ts'
import { pause, settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { segmentOf } from './cache-keys.ts'
import type { SharedLevel } from './shared-entries.ts'

/** Of one key, of one tag, or else of all entries. */
export type Invalidation = { readonly key: string } | { readonly tag: string } | Record<never, never>

/** Beyond this, the whole cache is cleared instead. */
export const maxUnsent = 10_000
const sentAtOnce = 100
const pauses = { minMs: 50, maxMs: 500 }
const lastTryMs = 1_000
const closedWarning = 'a cache was closed with unsent invalidations; clear it, or old values may be served'

/** One cache's invalidations that failed in an outage. They are retried until the store has them, or the cache closes. */
export class UnsentInvalidations {
  readonly #world: World
  readonly #name: string
  readonly #shared: SharedLevel<unknown>
  readonly #order: KeyOrder
  readonly #keys = new Map<string, Invalidation>()
  /** Tags, and `''` for all entries. A tag's keys are unknown here, so it covers every key. */
  readonly #wide = new Map<string, Invalidation>()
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
    return this.#wide.size > 0 || this.#keys.has(key)
  }

  /** Throws `invalid-argument`, so that no bad key or tag is retried. */
  add(what: Invalidation): void {
    if ('key' in what) segmentOf(what.key)
    if ('tag' in what) keySegment('tag', what.tag)
    const [unsent, id] = this.#placeOf(what)
    unsent.set(id, what)
    if (this.#size > maxUnsent) {
      this.#keys.clear()
      this.#wide.clear()
      this.#wide.set('', {})
    }
    this.#sending ??= detached(() => this.#keepSending())
  }

  /** Makes a change that includes this invalidation. It settles only a failure from before it began. */
  async settling<Result>(what: Invalidation, change: () => Promise<Result>): Promise<Result> {
    const [unsent, id] = this.#placeOf(what)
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
    return this.#keys.size + this.#wide.size
  }

  #placeOf(what: Invalidation): [Map<string, Invalidation>, string] {
    return 'key' in what ? [this.#keys, what.key] : [this.#wide, 'tag' in what ? what.tag : '']
  }

  async #keepSending(): Promise<void> {
    const { signal } = this.#closing
    const backoff = new Backoff(this.#world.random, pauses)
    // After a failure, a single one finds out whether the store is back.
    for (let count = 1; this.#size > 0 && !signal.aborted; ) {
      try {
        await Promise.all([...this.#wide.values(), ...this.#keys.values()].slice(0, count).map(this.#send))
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

  /** It follows the changes in flight, which may make it needless. */
  readonly #send = async (what: Invalidation): Promise<void> => {
    const [unsent, id] = this.#placeOf(what)
    const { before, end } = this.#order.enter('key' in what ? what.key : undefined)
    try {
      await before
      if (unsent.get(id) === what) await this.settling(what, () => this.#invalidate(what))
    } finally {
      end()
    }
  }

  #invalidate(what: Invalidation): Promise<unknown> {
    const call = { signal: this.#closing.signal }
    if ('key' in what) return this.#shared.delete(what.key, call)
    return 'tag' in what ? this.#shared.deleteTagged(what.tag, call) : this.#shared.clear(call)
  }
}
