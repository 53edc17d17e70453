import type { World } from '../../core/contracts/world.ts'
import { randomId } from '../../core/block/names.ts'

/** Microseconds in hexadecimal, for 4,000 years to come. */
const digits = 14
const form = new RegExp(`q([0-9a-f]{${digits}})[0-9a-f]{16}$`)

/**
 * Names for the keys of a waiting line that sort nearly in the order of their coming, so that a party finds the last ones before it at the end of a range. Nothing
 * rests on that order but the length of a read: who is first is decided by create revisions.
 */
export class ArrivalIds {
  readonly #clock: World['clock']
  /** Tells the names of this program from those of others; its own differ by their time. */
  readonly #ending: string
  #last = 0

  constructor(world: Pick<World, 'clock' | 'random'>) {
    this.#clock = world.clock
    this.#ending = randomId(world)
  }

  next(): string {
    this.#last = Math.max(this.#last + 1, Math.floor(this.#clock.wallMs() * 1_000))
    return `q${this.#last.toString(16).padStart(digits, '0')}${this.#ending}`
  }

  /** Another program's clock may be ahead: later names are to sort behind its own all the same. */
  saw(key: string): void {
    const at = Number.parseInt(form.exec(key)?.[1] ?? '0', 16)
    if (at > this.#last && at < Number.MAX_SAFE_INTEGER / 2) this.#last = at
  }
}
