import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'

/** The sharded stores that one caller has used. Only those that exist are kept. */
export class ShardedStores {
  readonly #open: (name: string) => Promise<Store>
  readonly #stores = new Map<string, Promise<Store>>()

  constructor(open: (name: string) => Promise<Store>) {
    this.#open = open
  }

  /** Rejects with `not-found`, or as `work` does. */
  async use<T>(name: string, work: (store: Store) => Promise<T>): Promise<T> {
    const known = this.#stores.get(name)
    if (known !== undefined) {
      try {
        return await work(await known)
      } catch (error) {
        // It was removed, and another may have its name by now.
        if (!isAlthingError(error, 'not-found') || error.outcome === 'unknown') throw error
        await this.#drop(name, known)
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
