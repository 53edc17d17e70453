import { LentSlots, type Load, type WorkWait } from '../../core/admission/work-wait.ts'
import { createDeferred, type Deferred } from '../../core/base/deferred.ts'
import type { Clock } from '../../core/contracts/world.ts'
import type { Claim } from './claims/claim.ts'
import type { ActiveDelivery } from './delivery.ts'

/** The handlers of one worker that wait for a budget. */
export class JobWaits {
  readonly slots: LentSlots
  readonly #clock: Clock
  readonly #stops = new WeakMap<Claim, { count: number; sinceMs: number; over: Deferred<void> }>()

  constructor(clock: Clock, load: () => Load, onChange: () => void) {
    this.#clock = clock
    this.slots = new LentSlots(load, onChange)
  }

  /** Set while the job's timeout is stopped. */
  untilOver(claim: Claim): Promise<void> | undefined {
    return this.#stops.get(claim)?.over.promise
  }

  of(claim: Claim, delivery: ActiveDelivery<unknown>, mayRequeue: boolean): WorkWait {
    const begin: WorkWait['begin'] = (onDrain) => {
      const stop = this.#stops.get(claim) ?? {
        count: 0,
        sinceMs: this.#clock.monotonicMs(),
        over: createDeferred<void>(),
      }
      this.#stops.set(claim, stop)
      stop.count += 1
      const end = this.slots.lend(claim, onDrain)
      return async (signal) => {
        await end(signal)
        if (--stop.count > 0) return
        delivery.endMs += this.#clock.monotonicMs() - stop.sinceMs
        claim.silentSinceMs = undefined
        this.#stops.delete(claim)
        stop.over.resolve()
      }
    }
    const { key, atMs } = delivery.header
    return { key, priority: claim.job.priority, sinceMs: atMs, mayRequeue, begin }
  }
}
