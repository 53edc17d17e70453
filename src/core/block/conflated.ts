import { isAlthingError } from '../contracts/errors.ts'

/** A changing value that readers can follow. Nothing is queued: a slow reader skips to the newest value. */
export class Conflated<T> implements AsyncIterable<T> {
  readonly #listeners = new Set<(value: T) => void>()
  #latest: { readonly value: T } | undefined
  #changed: PromiseWithResolvers<void> = Promise.withResolvers()
  #end: { readonly error: unknown } | undefined

  get latest(): T | undefined {
    return this.#latest?.value
  }

  set(value: T): void {
    if (this.#end !== undefined) return
    this.#latest = { value }
    this.#wake()
    for (const listener of [...this.#listeners]) listener(value)
  }

  /** Ends the readers, with an error if there is one. Idempotent. */
  end(error?: unknown): void {
    if (this.#end !== undefined) return
    this.#end = { error }
    this.#listeners.clear()
    this.#wake()
  }

  /** Ends the readers when `following` settles, with its error unless that is `closed`. */
  endWith(following: Promise<void>): void {
    following.then(
      () => this.end(),
      (error: unknown) => this.end(isAlthingError(error, 'closed') ? undefined : error),
    )
  }

  /** Calls `listener` with the current value, if any, and with each later one. Returns a function that stops this. */
  subscribe(listener: (value: T) => void): () => void {
    const subscription = (value: T): void => listener(value)
    if (this.#latest !== undefined) subscription(this.#latest.value)
    if (this.#end === undefined) this.#listeners.add(subscription)
    return () => this.#listeners.delete(subscription)
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    let lastRead: object | undefined
    for (;;) {
      if (this.#latest !== undefined && this.#latest !== lastRead) {
        lastRead = this.#latest
        yield this.#latest.value
      } else if (this.#end !== undefined) {
        if (this.#end.error !== undefined) throw this.#end.error
        return
      } else {
        await this.#changed.promise
      }
    }
  }

  #wake(): void {
    const changed = this.#changed
    this.#changed = Promise.withResolvers()
    changed.resolve()
  }
}
