/** A first-come, first-served semaphore. It sheds nothing, so its callers must bound their own waits. */
export class Slots {
  readonly #waiting: (() => void)[] = []
  /** Negative while callers wait. */
  #free: number

  constructor(count: number) {
    this.#free = count
  }

  get waiting(): number {
    return this.#waiting.length
  }

  /** Returns a promise if the caller must wait. Either way, call `leave` afterwards. */
  enter(): Promise<void> | undefined {
    return this.#free-- > 0 ? undefined : new Promise((resolve) => this.#waiting.push(resolve))
  }

  leave(): void {
    this.#free++
    this.#waiting.shift()?.()
  }
}
