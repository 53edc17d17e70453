import type { CronTimes } from '../../../blocks/cron/cron-times.ts'
import { dueOccurrence, type MissedRule, missedRule } from '../../../blocks/queues/missed-repeats.ts'
import { checkRepeatId, type RepeatedJob, repeatTimes, timesOf } from '../../../blocks/queues/repeats.ts'
import type { RepeatedStart, Schedules } from '../../../blocks/workflows/storage/run-jobs.ts'
import { listing } from '../../../core/contracts/listing.ts'

export interface Occurrence {
  readonly queue: string
  readonly id: string
  readonly dueMs: number
  readonly data: RepeatedStart
}

interface Repeat {
  readonly queue: string
  readonly data: RepeatedStart
  readonly times: CronTimes
  readonly rule: MissedRule
  listed: RepeatedJob
}

/** Stands in for the schedules of workflows in `testWorkflow`, on the test's clock. */
export class SkippedRepeats {
  readonly #repeats = new Map<string, Repeat>()
  readonly #nowMs: () => number

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  of(queue: string): Schedules {
    return {
      repeat: async (id, data, options) => {
        checkRepeatId(id)
        const given = repeatTimes(options)
        const times = timesOf(given)
        const listed = { id, ...given, nextAtMs: times.next(this.#nowMs()) }
        this.#repeats.set(`${queue}\n${id}`, { queue, data, times, rule: missedRule(options), listed })
      },
      stopRepeating: async (id) => this.#repeats.delete(`${queue}\n${id}`),
      repeats: () =>
        listing(async () =>
          [...this.#repeats.values()]
            .flatMap((each) => (each.queue === queue ? [each.listed] : []))
            .sort((a, b) => (a.id < b.id ? -1 : 1)),
        ),
    }
  }

  /** The time of the next occurrence in a queue that has a worker. */
  nextMs(hasWorker: (queue: string) => boolean): number {
    const served = [...this.#repeats.values()].filter(({ queue }) => hasWorker(queue))
    return Math.min(...served.map(({ listed }) => listed.nextAtMs))
  }

  takeDue(hasWorker: (queue: string) => boolean): Occurrence[] {
    const nowMs = this.#nowMs()
    const due: Occurrence[] = []
    for (const repeat of this.#repeats.values()) {
      const { queue, data, times, rule } = repeat
      while (repeat.listed.nextAtMs <= nowMs && hasWorker(queue)) {
        const { atMs, isSkipped } = dueOccurrence(times, rule, repeat.listed.nextAtMs - 1, nowMs)
        repeat.listed = { ...repeat.listed, nextAtMs: times.next(atMs) }
        if (!isSkipped) due.push({ queue, id: `${repeat.listed.id}@${atMs}`, dueMs: atMs, data })
      }
    }
    return due
  }
}
