import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'

/** Caches one HTTP caller's clients of sharded stores, by name. It keeps only stores that exist. */
export class ShardedStores {
  readonly #open: (name: string) => Promise<Store>
  readonly #stores = new Map<string, Promise<Store>>()

  constructor(open: (name: string) => Promise<Store>) {
    this.#open = open
  }

  /** Runs `work` on the named store. Rejects with `not-found`, or with the error of `work`. */
  async use<T>(name: string, work: (store: Store) => Promise<T>): Promise<T> {
    const cached = this.#stores.get(name)
    if (cached !== undefined) {
      try {
        return await work(await cached)
      } catch (error) {
        // After `not-found`, opens the store again: it was removed, and another may have its name by now.
        if (!isAlthingError(error, 'not-found') || error.outcome === 'unknown') throw error
        await this.#drop(name, cached)
      }
    }
    return await work(await (this.#stores.get(name) ?? this.#opened(name)))
  }

  async close(): Promise<void> {
    await Promise.all([...this.#stores].map(([name, store]) => this.#drop(name, store)))
  }

  #opened(name: string): Promise<Store> {
    const opening = this.#open(name)
    this.#stores.set(name, opening)
    opening.catch(() => this.#drop(name, opening))
    return opening
  }

  async #drop(name: string, store: Promise<Store>): Promise<void> {
    if (this.#stores.get(name) === store) this.#stores.delete(name)
    await (await store.catch(() => undefined))?.close()
  }
}
