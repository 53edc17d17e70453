import {
  LentSlots,
  type Load,
  meterWait,
  waiterWeight,
  type WorkWait,
} from '../../core/admission/work-wait.ts'
import { nameOfSegment } from '../../core/block/names.ts'
import type { Claim } from './claims/claim.ts'
import type { ActiveDelivery } from './delivery.ts'
import { noteOf } from './job-record.ts'
import type { QueueLink } from './queue-link.ts'

// Tracks a worker's handlers that wait for a budget, a limit on shared spending. Meanwhile each lends its slot to
// another job, and its timeout is paused. One handler may have several waits at once, which `count` counts.
export class JobWaits {
  readonly slots: LentSlots
  readonly #link: QueueLink
  readonly #pauses = new WeakMap<
    Claim,
    { count: number; sinceMs: number; over: PromiseWithResolvers<void> }
  >()

  constructor(link: QueueLink, load: () => Load, onChange: () => void) {
    this.#link = link
    this.slots = new LentSlots(load, onChange)
  }

  /** While the job's timeout is paused, returns a promise of its resumption. */
  untilOver(claim: Claim): Promise<void> | undefined {
    return this.#pauses.get(claim)?.over.promise
  }

  of(claim: Claim, delivery: ActiveDelivery<unknown>, mayRequeue: boolean): WorkWait {
    const { clock, shifts } = this.#link.world
    const { job } = claim
    const begin: WorkWait['begin'] = (call, onDrain) => {
      const sinceMs = clock.monotonicMs()
      const pause = this.#pauses.get(claim) ?? { count: 0, sinceMs, over: Promise.withResolvers<void>() }
      this.#pauses.set(claim, pause)
      pause.count += 1
      const resumeMeter = meterWait(claim.meter, call)
      const end = this.slots.lend(claim, waiterWeight(call, job.body.length), onDrain)
      return async (signal) => {
        await end(signal)
        resumeMeter?.()
        if (--pause.count > 0) return
        delivery.endMs += clock.monotonicMs() - pause.sinceMs
        claim.silentSinceMs = undefined
        this.#pauses.delete(claim)
        pause.over.resolve()
      }
    }
    const { key, atMs } = delivery.header
    const { name } = this.#link.keys
    const { refusedSinceMs, overruns } = noteOf(job)
    return {
      key,
      takesTurns: true,
      priority: job.priority,
      place: { kind: 'job', name, id: nameOfSegment(job.id) },
      mayHaveWaited: refusedSinceMs !== undefined,
      sinceMs: atMs,
      mayRequeue,
      begin,
      hasTimeLeft: () => shifts?.admits({ queue: name, overruns, hasBegun: true }) !== false,
    }
  }
}
