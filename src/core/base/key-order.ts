import { createDeferred } from './deferred.ts'

export interface KeyTurn {
  /** Resolves when the earlier turns have ended, and is absent if there are none. It never rejects. */
  readonly before: Promise<unknown> | undefined
  /** Ends the turn, also one that has given up waiting. */
  end(): void
}

/** Keeps the writes of one process to each key in the order of their calls. */
export class KeyOrder {
  readonly #last = new Map<string, Promise<unknown>>()

  /** Without a key, the turn follows those of all keys, and holds up no later one. */
  enter(key: string | undefined): KeyTurn {
    if (key === undefined)
      return { before: this.#last.size === 0 ? undefined : Promise.all(this.#last.values()), end() {} }
    const before = this.#last.get(key)
    const ended = createDeferred<void>()
    const last = before === undefined ? ended.promise : before.then(() => ended.promise)
    this.#last.set(key, last)
    void last.then(() => this.#last.get(key) === last && this.#last.delete(key))
    return { before, end: () => ended.resolve() }
  }
}
