import { detached } from '../../../core/base/async-context.ts'
import { Backoff } from '../../../core/base/backoff.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import type { KeyValue, Store, WatchBatch } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { liveHeadsPrefix } from '../bus-keys.ts'

export interface HeadListener {
  changed(head: KeyValue | undefined, revision: number): void
  /** Changes may have been missed, so the head must be read again. */
  missed(): void
}

/** One watch for all followers in a process. It runs only while there are any. */
export class HeadWatch {
  readonly #store: Store
  readonly #world: World
  readonly #listeners = new Map<string, Set<HeadListener>>()
  #watching: AbortController | undefined

  constructor(store: Store, world: World) {
    this.#store = store
    this.#world = world
  }

  add(key: string, listener: HeadListener): void {
    this.#listeners.set(key, (this.#listeners.get(key) ?? new Set()).add(listener))
    if (this.#watching !== undefined) return
    this.#watching = new AbortController()
    const { signal } = this.#watching
    void detached(() => this.#watch(signal))
  }

  /** Idempotent. */
  remove(key: string, listener: HeadListener): void {
    const listeners = this.#listeners.get(key)
    listeners?.delete(listener)
    if (listeners?.size === 0) this.#listeners.delete(key)
    if (this.#listeners.size > 0) return
    this.#watching?.abort()
    this.#watching = undefined
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const backoff = new Backoff(this.#world.random, { minMs: 50, maxMs: 2_000 })
    while (!signal.aborted) {
      try {
        for await (const batch of this.#store.watch({ ...prefixRange(liveHeadsPrefix), signal })) {
          if (signal.aborted) return
          backoff.reset()
          this.#deliver(batch)
        }
      } catch (error) {
        // Their own reads tell the followers whether the error is permanent.
        this.#missed()
        await loopFailed(this.#world, signal, 'could not watch live streams; retrying', error)
      }
      await pause(this.#world, backoff.nextMs(), signal)
    }
  }

  #deliver(batch: WatchBatch): void {
    if (batch.kind !== 'events') return this.#missed()
    for (const event of batch.events) {
      const { key, modRevision } = event.type === 'put' ? event.kv : event
      for (const listener of this.#listeners.get(key) ?? [])
        listener.changed(event.type === 'put' ? event.kv : undefined, modRevision)
    }
  }

  #missed(): void {
    for (const listeners of this.#listeners.values()) for (const listener of listeners) listener.missed()
  }
}
