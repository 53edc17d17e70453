import { detached } from '../base/async-context.ts'
import type { ByteString } from '../base/bytes.ts'
import { isAlthingError } from '../contracts/errors.ts'
import type { KeyValue, Store } from '../contracts/store.ts'
import type { World } from '../contracts/world.ts'
import { readKeys } from './key-operations.ts'

type Found = readonly (KeyValue | undefined)[]

const maxKeys = 96

/** Batches the key reads of one turn of the event loop into one transaction. */
export class SharedReads {
  readonly #store: Store
  readonly #world: World
  #next: { readonly keys: ByteString[]; readonly found: Promise<Found | undefined> } | undefined

  constructor(store: Store, world: World) {
    this.#store = store
    this.#world = world
  }

  /** Like {@link readKeys}. */
  async read(wanted: readonly ByteString[]): Promise<Found> {
    if (this.#next === undefined || this.#next.keys.length + wanted.length > maxKeys) {
      const keys: ByteString[] = []
      this.#next = { keys, found: detached(() => this.#send(keys)) }
    }
    const { keys, found } = this.#next
    const end = keys.push(...wanted)
    return (await found)?.slice(end - wanted.length, end) ?? (await readKeys(this.#store, wanted))
  }

  /** Sends the batch. Returns `undefined` if it is too large for one reply; each caller then reads alone. */
  async #send(keys: readonly ByteString[]): Promise<Found | undefined> {
    await new Promise<void>((resolve) => this.#world.timers.immediate(resolve))
    if (this.#next?.keys === keys) this.#next = undefined
    return await readKeys(this.#store, keys).catch((error: unknown) =>
      isAlthingError(error, 'too-large') ? undefined : Promise.reject(error),
    )
  }
}
