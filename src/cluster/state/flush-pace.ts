import type { World } from '../../core/contracts/world.ts'

const minWorkMs = 3
/** A pause lasts this many times as long as the work before it. */
const restFactor = 5
const maxRestMs = 100
/** A store that has not changed for this long has no writers to make way for. */
const idleMs = 200

/**
 * Paces a checkpoint and its flush, so that writers keep most of the time. All members begin theirs at about the same
 * log entry, so at full speed they would hold up every commit for a second or two.
 */
export class FlushPace {
  readonly #world: Pick<World, 'clock' | 'timers'>
  #changedBytes = 0
  #changedMs = -Infinity
  #restedMs = -Infinity

  constructor(world: Pick<World, 'clock' | 'timers'>) {
    this.#world = world
  }

  /** Call it after each step, with the size of the changes for the next flush. Returns a pause, if one is due. */
  rest(changedBytes: number, maxUnhurriedBytes: number): Promise<void> | undefined {
    const { clock, timers } = this.#world
    const nowMs = clock.monotonicMs()
    if (changedBytes > 0 && changedBytes !== this.#changedBytes) this.#changedMs = nowMs
    this.#changedBytes = changedBytes
    const workedMs = nowMs - this.#restedMs
    if (workedMs < minWorkMs) return undefined
    this.#restedMs = nowMs
    if (changedBytes > maxUnhurriedBytes || nowMs - this.#changedMs > idleMs) return undefined
    return new Promise((resolve) => {
      const resume = (): void => {
        this.#restedMs = clock.monotonicMs()
        resolve()
      }
      timers.after(Math.min(maxRestMs, restFactor * workedMs), resume, true)
    })
  }
}
