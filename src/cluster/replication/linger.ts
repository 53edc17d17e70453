import { untilBeatMs } from '../../core/contracts/beat.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'

const lingerMsMax = 50
/** Of the period. Clients that batch at the same beat need this time to arrive. */
const lagShare = 0.15
/** A batch of this size gains nothing by waiting. */
export const fullBatchBytes = 128 * 1024

/** Throws `invalid-argument`. */
export function checkedLingerMs(field: string, ms: number | undefined, given: unknown = ms): number {
  if (ms === undefined) return 0
  if (typeof ms === 'number' && ms >= 0 && ms <= lingerMsMax) return ms
  throw invalidArgument(field, given, `from 0 to ${lingerMsMax}ms`)
}

/** Starts a group's rounds: at the end of the turn, or once in each period while the group is busy. */
export class Linger {
  readonly #world: Pick<World, 'clock' | 'timers'>
  readonly #periodMs: number
  readonly #start: () => void
  #isDue = false
  #timer: Timer | undefined
  #startedMs = -Infinity

  constructor(world: Pick<World, 'clock' | 'timers'>, periodMs: number, start: () => void) {
    this.#world = world
    this.#periodMs = periodMs
    this.#start = start
  }

  arm(mayWait: boolean): void {
    if (this.#isDue) return
    const { clock, timers } = this.#world
    const periodMs = this.#periodMs
    if (periodMs > 0 && mayWait && clock.monotonicMs() - this.#startedMs < 2 * periodMs) {
      this.#timer ??= timers.after(untilBeatMs(clock, periodMs, lagShare * periodMs), () => this.arm(false))
      return
    }
    this.#timer?.cancel()
    this.#timer = undefined
    this.#isDue = true
    timers.immediate(() => {
      this.#isDue = false
      if (periodMs > 0) this.#startedMs = clock.monotonicMs()
      this.#start()
    })
  }
}
