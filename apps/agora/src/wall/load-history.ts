import { z } from 'zod'
import { AlthingError } from '../althing.ts'
import { LatencyHistogram } from '../load/latency-histogram.ts'
import type { Run, Second } from './wall-state.ts'

export const secondsKept = 1_800
/** A second is shown once all processes have had time to report it. */
const settleSeconds = 1
/** An older report is refused. */
const lateSecondsMax = 30

const count = z.number().int().nonnegative()

/** What the wall needs of a line of the load. */
export const reportForm = z.object({
  atMs: z.number().nonnegative(),
  due: count,
  answered: count,
  writes: count,
  errors: count,
  retries: count,
  online: count,
  sockets: count,
  pushed: count,
  histogram: z.object({ max: z.number().nonnegative(), buckets: z.array(z.tuple([count, count])) }),
  trouble: z.array(z.tuple([z.number(), count, count])).default([]),
})
export type Report = z.infer<typeof reportForm>

const summed = ['due', 'answered', 'writes', 'errors', 'retries', 'pushed', 'online', 'sockets'] as const

interface Slot {
  readonly second: { -readonly [Name in keyof Second]: Second[Name] }
  /** Dropped once no report can come for this second any more. */
  latencies: LatencyHistogram | undefined
}

/** Adds up the reports of the load processes, second by second. Percentiles come from the merged histograms, never from averages. */
export class LoadHistory {
  readonly #slots = new Map<number, Slot>()
  readonly #latencies = new LatencyHistogram()
  readonly #totals = { answered: 0, errors: 0, slow: 0 }

  /** Throws `invalid-argument`, and then changes nothing. */
  add(report: Report, nowMs: number): void {
    if (Math.abs(report.atMs - nowMs) > lateSecondsMax * 1_000) {
      const message = `atMs: ${report.atMs} is not within ${lateSecondsMax} s of ${nowMs}`
      throw new AlthingError('invalid-argument', message, { outcome: 'none' })
    }
    const added = LatencyHistogram.fromJSON(report.histogram)
    const slow = report.trouble.reduce((sum, [, count]) => sum + count, 0)
    this.#latencies.merge(added)
    this.#totals.answered += report.answered
    this.#totals.errors += report.errors
    this.#totals.slow += slow
    const { second, latencies } = this.#slotAt(Math.round(report.atMs / 1_000))
    for (const name of summed) second[name] += report[name]
    second.slow += slow
    if (latencies === undefined || added.count === 0) return
    latencies.merge(added)
    second.p50Ms = latencies.percentile(50)
    second.p99Ms = latencies.percentile(99)
  }

  /** The settled seconds from `since` on. */
  seconds(since: number, nowMs: number): Second[] {
    const last = Math.floor(nowMs / 1_000) - settleSeconds
    const found: Second[] = []
    for (let at = Math.max(since, last - secondsKept); at <= last; at++) {
      const slot = this.#slots.get(at)
      if (slot !== undefined) found.push(slot.second)
    }
    return found
  }

  get run(): Run {
    const { answered, errors, slow } = this.#totals
    const availability = answered + errors === 0 ? undefined : (answered - slow) / (answered + errors)
    return { answered, errors, slow, availability, p99Ms: this.#latencies.percentile(99) }
  }

  #slotAt(at: number): Slot {
    const known = this.#slots.get(at)
    if (known !== undefined) return known
    for (const [older, slot] of this.#slots) {
      if (older < at - secondsKept) this.#slots.delete(older)
      else if (older < at - 2 * lateSecondsMax) slot.latencies = undefined
    }
    const none = { due: 0, answered: 0, writes: 0, errors: 0, retries: 0, pushed: 0, online: 0, sockets: 0 }
    const slot = { second: { at, slow: 0, ...none }, latencies: new LatencyHistogram() }
    this.#slots.set(at, slot)
    return slot
  }
}
