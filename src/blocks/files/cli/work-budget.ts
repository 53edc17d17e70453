/** Runs work concurrently while the sum of its costs stays within a bound. Work starts in the order given. */
export class WorkBudget {
  readonly #waiting: { readonly cost: number; admit(): void }[] = []
  readonly #running = new Set<Promise<void>>()
  #left: number

  constructor(maxCost: number) {
    this.#left = maxCost
  }

  hasRoom(cost: number): boolean {
    return this.#waiting.length === 0 && cost <= this.#left
  }

  /** Resolves once `work` has started. `work` must not reject, and `cost` must be within the bound. */
  start(cost: number, work: () => Promise<void>): Promise<void> {
    return new Promise((resolve) => {
      const admit = (): void => {
        const running = Promise.resolve()
          .then(work)
          .finally(() => {
            this.#running.delete(running)
            this.#left += cost
            this.#admit()
          })
        this.#running.add(running)
        resolve()
      }
      this.#waiting.push({ cost, admit })
      this.#admit()
    })
  }

  async idle(): Promise<void> {
    while (this.#running.size > 0) await Promise.all(this.#running)
  }

  #admit(): void {
    for (;;) {
      const [next] = this.#waiting
      if (next === undefined || next.cost > this.#left) return
      this.#waiting.shift()
      this.#left -= next.cost
      next.admit()
    }
  }
}
