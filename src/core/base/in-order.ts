/** Runs pieces of work one after the other. A failure is its caller's, and holds up no later one. */
export class InOrder {
  #last: Promise<unknown> = Promise.resolve()

  run<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work)
    this.#last = result.catch(() => undefined)
    return result
  }

  /** Resolves when all that was given so far has ended. Never rejects. */
  get idle(): Promise<unknown> {
    return this.#last
  }
}
