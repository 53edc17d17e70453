/** A series' range in one hour of one day, without its few highest and lowest minutes. */
type HourRange = readonly [day: number, low: number, high: number]

/** For each hour of the day (UTC), its ranges on the last days. */
export type KnownHours = readonly (readonly HourRange[])[]

const hourMs = 3_600_000
const minuteMs = 60_000
/** The days needed before any value counts as unusual: a week, so that a weekend has been seen. */
const minDays = 7
const maxDays = 14
/** An hour with fewer observed minutes is not recorded. */
const minMinutes = 15
/** The fraction of an hour's minutes that is trimmed as outliers at each end. */
const trimmedShare = 0.05

/**
 * Learns a metric's usual range for each hour of the day, from the last 14 days. The range leaves out the most
 * extreme day at each end, so that one bad day does not count as usual.
 */
export class UsualHours {
  readonly #hours: HourRange[][]
  #minutes = new Map<number, number>()
  #hour: number | undefined

  constructor(known: KnownHours = []) {
    this.#hours = Array.from({ length: 24 }, (_, hour) => [...(known[hour] ?? [])])
  }

  get known(): KnownHours {
    return this.#hours
  }

  /** Adds a sample. Returns true if an hour has ended, so that {@link known} has changed. */
  add(value: number, nowMs: number): boolean {
    const hour = Math.floor(nowMs / hourMs)
    const hasEnded = this.#hour !== undefined && hour !== this.#hour && this.#recordHour(this.#hour)
    if (hour !== this.#hour) this.#minutes = new Map()
    this.#hour = hour
    this.#minutes.set(Math.floor(nowMs / minuteMs) % 60, value)
    return hasEnded
  }

  /** This hour's usual range, and the `margin` by which an unusual value exceeds it. Undefined without enough days. */
  usual(nowMs: number): { readonly low: number; readonly high: number; readonly margin: number } | undefined {
    const days = this.#hours[Math.floor(nowMs / hourMs) % 24] ?? []
    if (days.length < minDays) return undefined
    // Takes the second lowest low and the second highest high, and the median of the days' midpoints.
    const low = sorted(days.map(([, dayLow]) => dayLow)).at(1) ?? 0
    const high = sorted(days.map(([, , dayHigh]) => dayHigh)).at(-2) ?? 0
    const midpoints = sorted(days.map(([, dayLow, dayHigh]) => (dayLow + dayHigh) / 2))
    const middle = midpoints[Math.floor(days.length / 2)] ?? 0
    return { low, high, margin: Math.max((high - low) / 2, Math.abs(middle) / 10) }
  }

  #recordHour(hour: number): boolean {
    const values = sorted([...this.#minutes.values()])
    if (values.length < minMinutes) return false
    const cut = Math.floor(values.length * trimmedShare)
    const range = [Math.floor(hour / 24), rounded(values[cut]), rounded(values.at(-1 - cut))] as const
    const days = this.#hours[hour % 24]
    days?.push(range)
    if ((days?.length ?? 0) > maxDays) days?.shift()
    return true
  }
}

function sorted(values: readonly number[]): number[] {
  return values.toSorted((a, b) => a - b)
}

function rounded(value = 0): number {
  return Number(value.toPrecision(4))
}
