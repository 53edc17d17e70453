import { sharedAbortController } from './shared-abort.ts'

/** An abort signal that is made when it is first asked for. Most rights come and go without that, and a signal costs more than all else in memory about one. */
export class LazySignal {
  #controller: AbortController | undefined
  #fired: { readonly reason: unknown } | undefined
  #listener: ((reason: unknown) => void) | undefined

  /** Serves any number of listeners. */
  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = sharedAbortController()
      if (this.#fired !== undefined) this.#controller.abort(this.#fired.reason)
    }
    return this.#controller.signal
  }

  get fired(): { readonly reason: unknown } | undefined {
    return this.#fired
  }

  /** For its owner: told before the listeners of {@link signal}; at once when it has fired already. */
  listen(listener: (reason: unknown) => void): void {
    this.#listener = listener
    if (this.#fired !== undefined) listener(this.#fired.reason)
  }

  /** The first time counts. */
  abort(reason: unknown): void {
    if (this.#fired !== undefined) return
    this.#fired = { reason }
    this.#listener?.(reason)
    this.#controller?.abort(reason)
  }
}
