import type { Clock } from '../../../core/contracts/world.ts'

/** Identifies one series: a counter of one service, with one set of labels. */
export interface CounterSeries {
  readonly name: string
  readonly service: string
  readonly labels: Readonly<Record<string, string>>
}

/** A series with its total, and its increase in the last minute. */
export interface CounterTotal extends CounterSeries {
  readonly total: number
  readonly lastMinute: number
}

interface Series {
  readonly counter: CounterSeries
  total: number
  /** The increase in each time slot of the last minute. */
  recent: { readonly slot: number; by: number }[]
}

const slotMs = 10_000
const slotsInMinute = 6
const maxTextChars = 200
/** Further labels of a counter are left out. */
const maxLabels = 16
/** OpenTelemetry's label for the series that collects whatever exceeds the limit on series. */
const overflow = { otel_metric_overflow: 'true' }

/** Sums application counters by series. Beyond `maxSeries`, new label sets share one overflow series. */
export class CounterTotals {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #maxSeries: number
  readonly #series = new Map<string, Series>()

  constructor(clock: Pick<Clock, 'monotonicMs'>, maxSeries: number) {
    this.#clock = clock
    this.#maxSeries = maxSeries
  }

  add(
    counter: Omit<CounterSeries, 'labels'> & { readonly labels: Readonly<Record<string, unknown>> },
    by: number,
  ): void {
    const series = this.#seriesOf({
      name: truncated(counter.name),
      service: truncated(counter.service),
      labels: labelsOf(counter.labels),
    })
    const slot = this.#slot
    series.total += by
    const last = series.recent.at(-1)
    if (last?.slot === slot) last.by += by
    else series.recent = [...series.recent.filter((each) => each.slot > slot - slotsInMinute), { slot, by }]
  }

  get all(): readonly CounterTotal[] {
    const first = this.#slot - slotsInMinute
    return Array.from(this.#series.values(), ({ counter, total, recent }) => ({
      ...counter,
      total,
      lastMinute: recent.reduce((sum, { slot, by }) => (slot > first ? sum + by : sum), 0),
    }))
  }

  get #slot(): number {
    return Math.floor(this.#clock.monotonicMs() / slotMs)
  }

  #seriesOf(counter: CounterSeries): Series {
    const key = counterKey(counter)
    const known = this.#series.get(key)
    if (known !== undefined) return known
    if (this.#series.size >= this.#maxSeries && counter.labels !== overflow) {
      // Beyond twice the limit, new names also share one series.
      const isNamed = this.#series.size < this.#maxSeries * 2
      const { name, service } = isNamed ? counter : { name: 'other', service: '' }
      return this.#seriesOf({ name, service, labels: overflow })
    }
    const series = { counter, total: 0, recent: [] }
    this.#series.set(key, series)
    return series
  }
}

export function counterKey({ name, service, labels }: CounterSeries): string {
  return JSON.stringify([name, service, labels])
}

function truncated(text: string): string {
  return text.slice(0, maxTextChars)
}

function labelsOf(labels: Readonly<Record<string, unknown>>): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(labels)
      .slice(0, maxLabels)
      .map(([name, value]) => [truncated(name), truncated(String(value))] as const)
      .sort(([a], [b]) => (a < b ? -1 : 1)),
  )
}
