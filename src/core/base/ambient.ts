import { AsyncLocalStorage } from 'node:async_hooks'

/**
 * An `AsyncLocalStorage` that is enabled only while it is needed. Without context frames, an enabled one slows every
 * promise. A released value can reappear in old timers and sockets, so readers must check that it is still valid.
 */
export class Ambient<Value> {
  readonly #storage = new AsyncLocalStorage<Value>()
  #holds = 0
  #isPinned = false

  get isOn(): boolean {
    return this.#isPinned || this.#holds > 0
  }

  get value(): Value | undefined {
    return this.isOn ? this.#storage.getStore() : undefined
  }

  /** Runs `work` with a value that follows everything it starts. The storage then stays enabled for good. */
  run<T>(value: Value, work: () => T): T {
    this.#isPinned = true
    return this.#storage.run(value, work)
  }

  /** Runs `work` with a value that follows it at least until the last {@link hold} is released. */
  runHeld<T>(value: Value, work: () => T): T {
    return this.isOn ? this.#storage.run(value, work) : work()
  }

  /** Sets the value for the rest of the caller's own code. */
  enter(value: Value): void {
    if (this.isOn) this.#storage.enterWith(value)
  }

  hold(): void {
    this.#holds += 1
  }

  release(): void {
    this.#holds -= 1
    if (!this.isOn) this.#storage.disable()
  }
}
