import type { LockTenure } from '../checkers/lock-holders.ts'

/** A lock, a leadership, or anything else that only one client may hold at a time. */
export interface ExclusiveRight {
  readonly name: string
  readonly token: number
  readonly isHeld: boolean
}

interface Held {
  readonly lock: ExclusiveRight
  /** Its `until` is the last sample at which the lock was held. */
  tenure: LockTenure
}

/**
 * Samples what each lock holder believes, even a paused one, in true simulated time. A tenure (a period of ownership)
 * lasts from the acquisition until the last sample at which `isHeld` was true.
 */
export class LockWatcher {
  readonly #held = new Set<Held>()
  readonly #ended: LockTenure[] = []

  get tenures(): readonly LockTenure[] {
    return [...this.#ended, ...[...this.#held].map(({ tenure }) => tenure)]
  }

  acquired(nowMs: number, holder: string, lock: ExclusiveRight): void {
    this.look(nowMs)
    this.#held.add({
      lock,
      tenure: { lock: lock.name, holder, token: lock.token, from: nowMs, until: nowMs },
    })
  }

  /** Takes a sample of all holders. Call it often. */
  look(nowMs: number): void {
    for (const held of this.#held) {
      if (held.lock.isHeld) held.tenure = { ...held.tenure, until: nowMs }
      else this.#end(held)
    }
  }

  /** Ends the tenures of a process that has died. */
  died(nowMs: number, process: string): void {
    this.look(nowMs)
    for (const held of this.#held) if (held.tenure.holder.startsWith(`${process}.`)) this.#end(held)
  }

  #end(held: Held): void {
    this.#held.delete(held)
    this.#ended.push(held.tenure)
  }
}
