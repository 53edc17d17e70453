import type { Registry } from 'prom-client'
import { z } from 'zod'
import { type WorkKind, workKinds } from '../../../../core/contracts/work-meter.ts'
import type { Clock } from '../../../../core/contracts/world.ts'
import { Histogram } from '../../../../core/metrics/histogram.ts'
import { histogramValues, registerMetric } from '../../../../core/metrics/metric-table.ts'
import { addCount, countKey, durationsOf, otherName, type WorkCount } from '../../counts/work-count.ts'

const text = z.string().max(512)
const amount = z.number().min(0)
const whole = z.number().int().min(0)

export const countsForm = z.object({
  counts: z.array(
    z.object({
      kind: z.enum(workKinds),
      service: text,
      name: text,
      atMs: amount,
      total: whole,
      failed: whole,
      sumMs: amount,
      buckets: z
        .record(z.string().regex(/^\d{1,3}$/), whole)
        .describe('bucket N counts durations of about 0.01 × 2^(N/16) ms'),
    }),
  ),
})

/** Older counts are merged into coarser periods: up to each age, a period has this length. */
const resolutions = [
  { ageMs: 180_000, periodMs: 1_000 },
  { ageMs: 1_200_000, periodMs: 10_000 },
  { ageMs: 7_200_000, periodMs: 60_000 },
  { ageMs: 86_400_000, periodMs: 900_000 },
]
const maxNames = 2_000
/** Beyond this many counts, the oldest periods are dropped early. */
const maxCounts = 30_000
/** The upper bounds of the Prometheus histogram's buckets. */
const secondsBounds = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 60, 600, 3_600, 86_400]
/** The label that names each kind of work in Prometheus, and the words for it in the help text. */
const metrics: Readonly<Record<WorkKind, readonly [label: string, what: string]>> = {
  request: ['route', 'requests'],
  job: ['queue', 'attempts of jobs, tasks, cron runs and message handlers'],
  workflow: ['workflow', 'workflows'],
  actor_call: ['method', 'actor calls'],
}

/** Keeps the work counts that applications send: by period for latency reports, and in total for Prometheus. */
export class CountStore {
  /** The spans and metric points that this node received but did not keep. */
  readonly dropped = { spans: 0, metrics: 0 }
  readonly #clock: Clock
  /** The sums since the start, by `countKey`. */
  readonly #totals = new Map<string, WorkCount>()
  /** The sums of each period, by the period's start and then by `countKey`. */
  readonly #periods = new Map<number, Map<string, WorkCount>>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(counts: readonly WorkCount[]): void {
    const periods = this.#periods.size
    for (const given of counts) {
      const hasRoom = this.#totals.size < maxNames || this.#totals.has(countKey(given))
      const count = hasRoom ? given : { ...given, service: '', name: otherName }
      addCount(this.#totals, count)
      if (count.kind === 'request' || count.kind === 'job')
        this.#addTo(count, this.#periodStartOf(count.atMs))
    }
    if (this.#periods.size > periods) this.#compact()
  }

  /** Sums the periods that overlap a time window, with one count for each name. */
  between(sinceMs = 0, untilMs = Infinity): readonly WorkCount[] {
    const firstMs = Math.max(this.#periodStartOf(sinceMs) ?? 0, sinceMs > this.#clock.wallMs() ? sinceMs : 0)
    const sums = new Map<string, WorkCount>()
    for (const [startMs, counts] of this.#periods)
      if (startMs >= firstMs && startMs <= untilMs) for (const count of counts.values()) addCount(sums, count)
    return [...sums.values()]
  }

  register(registry: Registry): void {
    for (const kind of workKinds) {
      const [label, what] = metrics[kind]
      const name = `althing_app_${kind}`
      const all = () => [...this.#totals.values()].filter((count) => count.kind === kind)
      const labelsOf = (count: WorkCount) => ({ service: count.service, [label]: count.name })
      const seconds = `${name}_seconds`
      registerMetric(registry, seconds, 'histogram', `Duration of ${what} in traced applications`, () =>
        all().flatMap((count) => histogramValues(seconds, labelsOf(count), histogramOf(count))),
      )
      registerMetric(registry, `${name}s_total`, 'counter', `Finished ${what} in traced applications`, () =>
        all().flatMap((count) => [
          { labels: { ...labelsOf(count), outcome: 'succeeded' }, value: count.total - count.failed },
          { labels: { ...labelsOf(count), outcome: 'failed' }, value: count.failed },
        ]),
      )
    }
    registerMetric(
      registry,
      'althing_telemetry_dropped_total',
      'counter',
      'Spans and metric points that were received but not kept',
      () => Object.entries(this.dropped).map(([signal, value]) => ({ labels: { signal }, value })),
    )
  }

  /** The start of the period that holds a time, or `undefined` if it is too old. A future time counts as now. */
  #periodStartOf(atMs: number): number | undefined {
    const nowMs = this.#clock.wallMs()
    const { periodMs } = resolutions.find(({ ageMs }) => nowMs - atMs < ageMs) ?? {}
    return periodMs && Math.floor(Math.min(atMs, nowMs) / periodMs) * periodMs
  }

  #addTo(count: WorkCount, startMs: number | undefined): void {
    if (startMs !== undefined)
      this.#periods.set(startMs, addCount(this.#periods.get(startMs) ?? new Map(), count))
  }

  /** Merges periods into the coarser ones that their age calls for, and drops the oldest. */
  #compact(): void {
    let room = maxCounts
    for (const [atMs, sums] of [...this.#periods].sort(([a], [b]) => b - a)) {
      room -= sums.size
      const startMs = room < 0 ? undefined : this.#periodStartOf(atMs)
      if (startMs === atMs) continue
      this.#periods.delete(atMs)
      for (const count of sums.values()) this.#addTo(count, startMs)
    }
  }
}

function histogramOf(count: WorkCount) {
  const { buckets } = new Histogram(secondsBounds)
  for (const [ms, times] of durationsOf(count)) {
    const bucket = buckets.find(({ seconds }) => ms <= seconds * 1_000)
    if (bucket !== undefined) bucket.count += times
  }
  return { buckets, count: count.total, secondsTotal: count.sumMs / 1_000 }
}
