import type { World } from '../../core/contracts/world.ts'
import { randomId } from '../../core/block/names.ts'

/** Enough hexadecimal digits for the microseconds of 4,000 years. */
const digits = 14
const idPattern = new RegExp(`q([0-9a-f]{${digits}})[0-9a-f]{16}$`)

/**
 * Generates ids for the keys of a wait queue that sort roughly by arrival, so that a waiter finds its predecessors at
 * the end of a range. This only keeps reads short: create revisions decide who is first.
 */
export class ArrivalIds {
  readonly #clock: World['clock']
  /** Distinguishes this process's ids from those of others. */
  readonly #suffix: string
  #last = 0

  constructor(world: Pick<World, 'clock' | 'random'>) {
    this.#clock = world.clock
    this.#suffix = randomId(world)
  }

  next(): string {
    this.#last = Math.max(this.#last + 1, Math.floor(this.#clock.wallMs() * 1_000))
    return `q${this.#last.toString(16).padStart(digits, '0')}${this.#suffix}`
  }

  /** Makes later ids sort after this key, even if its process has a clock that is ahead. */
  saw(key: string): void {
    const at = Number.parseInt(idPattern.exec(key)?.[1] ?? '0', 16)
    if (at > this.#last && at < Number.MAX_SAFE_INTEGER / 2) this.#last = at
  }
}
