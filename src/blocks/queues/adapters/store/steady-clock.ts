// Gives each queue a steady time, which ignores steps of the wall clock: it is the wall clock plus an offset,
// `aheadMs`, that cancels each step. The queue stores that offset, and the last time it has shown (`lastMs`). So its
// time continues after a restart, and never goes back.
import type { Clock } from '../../../../core/contracts/world.ts'
import type { ReadTime } from '../../model/queue-state.ts'

/** If the wall clock moves by this much against the monotonic one, it was set. */
const minStepMs = 20
/** Beyond this, the oldest queue is forgotten. Its stored clock then applies again. */
const maxQueues = 10_000

// `lagMs`: monotonic minus wall clock. `hasStepped`: a step is yet to be stored. `isGuess`: no stored clock was read.
type Offset = { aheadMs: number; lagMs: number; hasStepped: boolean; isGuess: boolean }
export type QueueClock = Pick<SteadyClock, 'reader'>

export class SteadyClock {
  readonly #clock: Clock
  readonly #queues = new Map<string, Offset>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  // Others catch up with a stored `lastMs`. Only `isLeading` stores it, so that producers end no delay early.
  reader({ isLeading }: { readonly isLeading: boolean }): ReadTime {
    return (queue, stored) => {
      const wallMs = this.#clock.wallMs()
      const lagMs = this.#clock.monotonicMs() - wallMs
      const nowMs = Math.floor(wallMs)
      const offset = this.#queues.get(queue) ?? { aheadMs: 0, lagMs, hasStepped: false, isGuess: true }
      // The queue may only have seemed new, because its head record was yet to be fetched.
      if (offset.isGuess && stored !== undefined) {
        if (stored.aheadMs !== 0) Object.assign(offset, { aheadMs: stored.aheadMs, lagMs })
        offset.isGuess = false
      }
      this.#queues.set(queue, offset)
      if (this.#queues.size > maxQueues) this.#queues.delete(this.#queues.keys().next().value as string)
      const wasWallClockSet = Math.abs(lagMs - offset.lagMs) >= minStepMs
      if (wasWallClockSet) {
        offset.aheadMs += Math.round(lagMs - offset.lagMs)
        offset.lagMs = lagMs
        offset.hasStepped = true
      }
      const { aheadMs = 0, lastMs = 0 } = stored ?? {}
      offset.aheadMs = Math.max(offset.aheadMs, lastMs - nowMs)
      if (stored?.aheadMs === offset.aheadMs) offset.hasStepped = false
      const steadyMs = nowMs + offset.aheadMs
      const mustStoreOffset = offset.hasStepped || stored === undefined
      return {
        nowMs,
        steadyMs,
        isExact: this.#clock.isFake,
        clock: { aheadMs: mustStoreOffset ? offset.aheadMs : aheadMs, lastMs: isLeading ? steadyMs : lastMs },
      }
    }
  }
}
