import { AsyncLocalStorage } from 'node:async_hooks'
import { detached } from '../../../core/base/async-context.ts'
import type { Request } from '../actor-parts.ts'

/** Lets a closing host refuse new work, but still serve the local calls of the methods that it has started. */
export class LastCalls {
  isRestricted = false
  readonly #inMethod = new AsyncLocalStorage<true>()

  run(method: () => unknown): unknown {
    return this.#inMethod.run(true, method)
  }

  admits(request: Request): boolean {
    if (!this.isRestricted) return true
    return (
      request.isAwaitedHere === true && request.around(() => this.#inMethod.getStore(), detached) === true
    )
  }

  close(): void {
    this.#inMethod.disable()
  }
}
