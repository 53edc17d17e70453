import type { Clock } from '../../../../core/contracts/world.ts'
import type { ReadTime } from '../../model/queue-state.ts'

/** A wall clock that moves by this much against the monotonic one was set. */
const minStepMs = 20
/** Beyond this, the oldest queue is forgotten. It then goes by its stored clock. */
const maxQueues = 10_000

export type QueueClock = Pick<SteadyClock, 'reader'>

/** Gives each queue a time that ignores steps of the wall clock. The queue stores the difference, so a restart goes on from there. */
export class SteadyClock {
  readonly #clock: Clock
  readonly #queues = new Map<
    string,
    { aheadMs: number; lagMs: number; hasStepped: boolean; isGuess: boolean }
  >()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** With `isLeading`, clocks that are behind catch up with this one. A mere producer must not end the delays of others. */
  reader(isLeading: boolean): ReadTime {
    return (queue, stored) => {
      const wallMs = this.#clock.wallMs()
      const lagMs = this.#clock.monotonicMs() - wallMs
      const nowMs = Math.floor(wallMs)
      const own = this.#queues.get(queue) ?? { aheadMs: 0, lagMs, hasStepped: false, isGuess: true }
      // A queue may only have seemed new, because its head was yet to be fetched.
      if (own.isGuess && stored !== undefined) {
        if (stored.aheadMs !== 0) Object.assign(own, { aheadMs: stored.aheadMs, lagMs })
        own.isGuess = false
      }
      this.#queues.set(queue, own)
      if (this.#queues.size > maxQueues) this.#queues.delete(this.#queues.keys().next().value as string)
      if (Math.abs(lagMs - own.lagMs) >= minStepMs) {
        own.aheadMs += Math.round(lagMs - own.lagMs)
        own.lagMs = lagMs
        own.hasStepped = true
      }
      const { aheadMs = 0, lastMs = 0 } = stored ?? {}
      own.aheadMs = Math.max(own.aheadMs, lastMs - nowMs)
      if (stored?.aheadMs === own.aheadMs) own.hasStepped = false
      const steadyMs = nowMs + own.aheadMs
      const isNews = own.hasStepped || stored === undefined
      return {
        nowMs,
        steadyMs,
        isExact: this.#clock.isFake,
        clock: { aheadMs: isNews ? own.aheadMs : aheadMs, lastMs: isLeading ? steadyMs : lastMs },
      }
    }
  }
}
