import { LentSlots, type Load, type WorkWait } from '../../core/admission/work-wait.ts'
import type { Clock } from '../../core/contracts/world.ts'
import type { Claim } from './claims/claim.ts'
import type { ActiveDelivery } from './delivery.ts'

// Tracks a worker's handlers that wait for a budget, a limit on shared spending. Meanwhile each lends its slot to
// another job, and its timeout is paused. One handler may have several waits at once, which `count` counts.
export class JobWaits {
  readonly slots: LentSlots
  readonly #clock: Clock
  readonly #pauses = new WeakMap<
    Claim,
    { count: number; sinceMs: number; over: PromiseWithResolvers<void> }
  >()

  constructor(clock: Clock, load: () => Load, onChange: () => void) {
    this.#clock = clock
    this.slots = new LentSlots(load, onChange)
  }

  /** While the job's timeout is paused, returns a promise of its resumption. */
  untilOver(claim: Claim): Promise<void> | undefined {
    return this.#pauses.get(claim)?.over.promise
  }

  of(claim: Claim, delivery: ActiveDelivery<unknown>, mayRequeue: boolean): WorkWait {
    const begin: WorkWait['begin'] = (onDrain) => {
      const sinceMs = this.#clock.monotonicMs()
      const pause = this.#pauses.get(claim) ?? { count: 0, sinceMs, over: Promise.withResolvers<void>() }
      this.#pauses.set(claim, pause)
      pause.count += 1
      const end = this.slots.lend(claim, onDrain)
      return async (signal) => {
        await end(signal)
        if (--pause.count > 0) return
        delivery.endMs += this.#clock.monotonicMs() - pause.sinceMs
        claim.silentSinceMs = undefined
        this.#pauses.delete(claim)
        pause.over.resolve()
      }
    }
    const { key, atMs } = delivery.header
    return { key, priority: claim.job.priority, sinceMs: atMs, mayRequeue, begin }
  }
}
