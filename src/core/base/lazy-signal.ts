import { sharedAbortController } from './shared-abort.ts'

/** An abort signal that is created on first use. Signals are expensive, and most holders never read theirs. */
export class LazySignal {
  #controller: AbortController | undefined
  #fired: { readonly reason: unknown } | undefined
  #listener: ((reason: unknown) => void) | undefined

  /** The signal, which allows any number of listeners. */
  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = sharedAbortController()
      if (this.#fired !== undefined) this.#controller.abort(this.#fired.reason)
    }
    return this.#controller.signal
  }

  /** The abort reason in a wrapper, or `undefined` if the signal has not fired. */
  get fired(): { readonly reason: unknown } | undefined {
    return this.#fired
  }

  /** Sets the owner's listener. It runs before those of {@link signal}, or at once if that has already fired. */
  listen(listener: (reason: unknown) => void): void {
    this.#listener = listener
    if (this.#fired !== undefined) listener(this.#fired.reason)
  }

  /** Aborts the signal. Later calls are ignored. */
  abort(reason: unknown): void {
    if (this.#fired !== undefined) return
    this.#fired = { reason }
    this.#listener?.(reason)
    this.#controller?.abort(reason)
  }
}
