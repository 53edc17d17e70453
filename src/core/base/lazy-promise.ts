/** Loads a resource on first use. Callers share the result, and the next caller retries after a failure. */
export class LazyPromise<T> {
  readonly #load: () => Promise<T>
  #promise: Promise<T> | undefined

  constructor(load: () => Promise<T>) {
    this.#load = load
  }

  get(): Promise<T> {
    this.#promise ??= this.#load().catch((error: unknown) => {
      this.#promise = undefined
      throw error
    })
    return this.#promise
  }

  /** Calls `use` with the resource, unless it was never requested or fails to load. */
  ifLoaded(use: (resource: T) => unknown): Promise<unknown> | undefined {
    return this.#promise?.then(use, () => {})
  }
}
