import type { Timer, Timers } from '../../core/contracts/world.ts'

/** One timer for all partitions of a consumer, so that their commits share a packet and a disk sync. */
export class CommitTimer {
  readonly #timers: Timers
  readonly #everyMs: number
  readonly #commits = new Set<() => void>()
  #timer: Timer | undefined

  constructor(timers: Timers, everyMs: number) {
    this.#timers = timers
    this.#everyMs = everyMs
  }

  /** Calls `commit` once, within the interval. */
  add(commit: () => void): Timer {
    if (this.#commits.size === 0) this.#timer = this.#timers.after(this.#everyMs, () => this.#fire())
    this.#commits.add(commit)
    return {
      cancel: () => {
        if (this.#commits.delete(commit) && this.#commits.size === 0) this.#timer?.cancel()
      },
    }
  }

  #fire(): void {
    const commits = [...this.#commits]
    this.#commits.clear()
    for (const commit of commits) commit()
  }
}
