import type { Clock } from '../../../core/contracts/world.ts'

/** One figure of one service with the same labels. */
export interface FigureOf {
  readonly name: string
  readonly service: string
  readonly labels: Readonly<Record<string, string>>
}

/** How much was counted. */
export interface FigureTotal extends FigureOf {
  readonly total: number
  readonly lastMinute: number
}

interface Series {
  readonly figure: FigureOf
  total: number
  /** What came in each of the last slots of time. */
  recent: { readonly slot: number; by: number }[]
}

const slotMs = 10_000
const slotsInMinute = 6
const textCharsMax = 200
/** Of those that other programs send, the rest is left out. */
const labelsMax = 16
/** OpenTelemetry's name for what has no place of its own. */
const overflow = { otel_metric_overflow: 'true' }

/** Sums of what was counted. Beyond the bound, other labels are counted as one. */
export class FigureTotals {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #seriesMax: number
  readonly #series = new Map<string, Series>()

  constructor(clock: Pick<Clock, 'monotonicMs'>, seriesMax: number) {
    this.#clock = clock
    this.#seriesMax = seriesMax
  }

  add(
    figure: Omit<FigureOf, 'labels'> & { readonly labels: Readonly<Record<string, unknown>> },
    by: number,
  ): void {
    const series = this.#seriesOf({
      name: short(figure.name),
      service: short(figure.service),
      labels: labelsOf(figure.labels),
    })
    const slot = this.#slot
    series.total += by
    const last = series.recent.at(-1)
    if (last?.slot === slot) last.by += by
    else series.recent = [...series.recent.filter((each) => each.slot > slot - slotsInMinute), { slot, by }]
  }

  get all(): readonly FigureTotal[] {
    const first = this.#slot - slotsInMinute
    return Array.from(this.#series.values(), ({ figure, total, recent }) => ({
      ...figure,
      total,
      lastMinute: recent.reduce((sum, { slot, by }) => (slot > first ? sum + by : sum), 0),
    }))
  }

  get #slot(): number {
    return Math.floor(this.#clock.monotonicMs() / slotMs)
  }

  #seriesOf(figure: FigureOf): Series {
    const key = figureKey(figure)
    const known = this.#series.get(key)
    if (known !== undefined) return known
    if (this.#series.size >= this.#seriesMax && figure.labels !== overflow) {
      // Of the names that come later too, all is counted as one.
      const isNamed = this.#series.size < this.#seriesMax * 2
      return this.#seriesOf({
        ...figure,
        ...(isNamed ? {} : { name: 'other', service: '' }),
        labels: overflow,
      })
    }
    const series = { figure, total: 0, recent: [] }
    this.#series.set(key, series)
    return series
  }
}

export function figureKey({ name, service, labels }: FigureOf): string {
  return JSON.stringify([name, service, labels])
}

function short(text: string): string {
  return text.slice(0, textCharsMax)
}

function labelsOf(labels: Readonly<Record<string, unknown>>): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(labels)
      .slice(0, labelsMax)
      .map(([name, value]) => [short(name), short(String(value))] as const)
      .sort(([a], [b]) => (a < b ? -1 : 1)),
  )
}
