import { z } from 'zod'
import { AlthingError } from '../althing.ts'
import { LatencyHistogram } from '../latency-histogram.ts'
import type { Run, Second } from './wall-state.ts'

export const secondsKept = 1_800
/** A second is shown once all processes have had time to report it. */
const settleSeconds = 2
/** A report covers the time since its process's last one, up to this long. An older one is refused. */
const lateSecondsMax = 30
const processesMax = 256

const count = z.number().int().nonnegative()

export const reportForm = z.object({
  atMs: z.number().nonnegative(),
  process: z.union([z.string().max(64), count]),
  due: count,
  answered: count,
  writes: count,
  errors: count,
  retries: count,
  online: count,
  sockets: count,
  pushed: count,
  histogram: z.object({ max: z.number().nonnegative(), buckets: z.array(z.tuple([count, count])) }),
})
export type Report = z.infer<typeof reportForm>

const counts = ['due', 'answered', 'writes', 'errors', 'retries', 'pushed'] as const
const levels = ['online', 'sockets'] as const
type Sums = Record<(typeof counts)[number] | (typeof levels)[number], number>

interface Slot {
  readonly sums: Sums
  /** Dropped once no report can come for this second any more. */
  latencies: LatencyHistogram | undefined
  p50Ms?: number
  p99Ms?: number
}

/** Adds up the reports of the load processes, second by second. Percentiles come from the merged histograms, never from averages. */
export class LoadHistory {
  readonly #slots = new Map<number, Slot>()
  /** The last second that each process has reported. */
  readonly #reported = new Map<Report['process'], number>()
  readonly #latencies = new LatencyHistogram()
  #answered = 0
  #errors = 0

  /** Throws `invalid-argument` or `overloaded`, and then changes nothing. */
  add(report: Report, nowMs: number): void {
    if (Math.abs(report.atMs - nowMs) > lateSecondsMax * 1_000)
      throw refusal('invalid-argument', `atMs: ${report.atMs} is not within ${lateSecondsMax} s of ${nowMs}`)
    this.#forget(Math.floor(nowMs / 1_000))
    if (this.#reported.size >= processesMax && !this.#reported.has(report.process))
      throw refusal('overloaded', `at most ${processesMax} processes may report`)
    const latencies = LatencyHistogram.fromJSON(report.histogram)
    this.#latencies.merge(latencies)
    this.#answered += report.answered
    this.#errors += report.errors
    const { first, last, isRepeat } = this.#secondsOf(report)
    for (let at = first; at <= last; at++) {
      const slot = this.#slotAt(at)
      for (const name of counts) slot.sums[name] += report[name] / (last - first + 1)
      if (!isRepeat) for (const name of levels) slot.sums[name] += report[name]
      if (slot.latencies === undefined || latencies.count === 0) continue
      slot.latencies.merge(latencies)
      slot.p50Ms = slot.latencies.percentile(50)
      slot.p99Ms = slot.latencies.percentile(99)
    }
    this.#reported.set(report.process, last)
  }

  /** The settled seconds from `since` on. */
  seconds(since: number, nowMs: number): Second[] {
    const last = Math.floor(nowMs / 1_000) - settleSeconds
    const found: Second[] = []
    for (let at = Math.max(since, last - secondsKept); at <= last; at++) {
      const slot = this.#slots.get(at)
      if (slot !== undefined) found.push({ at, ...slot.sums, p50Ms: slot.p50Ms, p99Ms: slot.p99Ms })
    }
    return found
  }

  get run(): Run {
    const ended = this.#answered + this.#errors
    return {
      answered: this.#answered,
      errors: this.#errors,
      p99Ms: this.#latencies.percentile(99),
      availability: ended === 0 ? undefined : this.#answered / ended,
    }
  }

  /** Timers jitter: a report that comes within a second of its turn takes the next second, so that none is empty and none counts twice. */
  #secondsOf({ process, atMs }: Report): { first: number; last: number; isRepeat: boolean } {
    const at = atMs / 1_000
    const before = this.#reported.get(process) ?? Math.round(at) - 1
    if (at <= before) return { first: before, last: before, isRepeat: true }
    return { first: before + 1, last: at < before + 2 ? before + 1 : Math.round(at), isRepeat: false }
  }

  #slotAt(at: number): Slot {
    const slot = this.#slots.get(at) ?? {
      sums: { due: 0, answered: 0, writes: 0, errors: 0, retries: 0, pushed: 0, online: 0, sockets: 0 },
      latencies: new LatencyHistogram(),
    }
    this.#slots.set(at, slot)
    return slot
  }

  #forget(now: number): void {
    for (const [process, at] of this.#reported) if (at < now - lateSecondsMax) this.#reported.delete(process)
    for (const [at, slot] of this.#slots) {
      if (at < now - secondsKept) this.#slots.delete(at)
      else if (at < now - 2 * lateSecondsMax) slot.latencies = undefined
    }
  }
}

function refusal(code: 'invalid-argument' | 'overloaded', message: string): AlthingError {
  return new AlthingError(code, message, { outcome: 'none' })
}
