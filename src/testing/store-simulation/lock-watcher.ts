import type { LockTenure } from '../checkers/lock-holders.ts'

/** A lock, a leadership, or anything else that only one client may hold at a time. */
export interface ExclusiveRight {
  readonly name: string
  readonly token: number
  readonly isHeld: boolean
}

interface Held {
  readonly lock: ExclusiveRight
  readonly holder: string
  readonly from: number
  /** When it was last seen to be held. */
  seenAt: number
}

/**
 * Samples what each lock holder believes, even a paused one, in true simulated time. A tenure (a period of ownership)
 * lasts from the acquisition until the last sample at which `isHeld` was true.
 */
export class LockWatcher {
  readonly #held = new Set<Held>()
  readonly #ended: LockTenure[] = []

  get tenures(): readonly LockTenure[] {
    return [...this.#ended, ...[...this.#held].map(tenureOf)]
  }

  acquired(nowMs: number, holder: string, lock: ExclusiveRight): void {
    this.look(nowMs)
    this.#held.add({ lock, holder, from: nowMs, seenAt: nowMs })
  }

  /** Takes a sample of all holders. Call it often. */
  look(nowMs: number): void {
    for (const held of this.#held) {
      if (held.lock.isHeld) held.seenAt = nowMs
      else this.#end(held)
    }
  }

  /** Ends the tenures of a process that has died. */
  died(nowMs: number, process: string): void {
    this.look(nowMs)
    for (const held of this.#held) if (held.holder.startsWith(`${process}.`)) this.#end(held)
  }

  #end(held: Held): void {
    this.#held.delete(held)
    this.#ended.push(tenureOf(held))
  }
}

function tenureOf({ lock, holder, from, seenAt }: Held): LockTenure {
  return { lock: lock.name, holder, token: lock.token, from, until: seenAt }
}
