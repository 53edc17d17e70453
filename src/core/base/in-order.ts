/** Runs async tasks one after the other. A failure rejects only its own caller, and later tasks still run. */
export class InOrder {
  #last: Promise<unknown> = Promise.resolve()

  run<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work)
    this.#last = result.catch(() => undefined)
    return result
  }

  /** Resolves when all tasks added so far have ended. Never rejects. */
  get idle(): Promise<unknown> {
    return this.#last
  }
}
