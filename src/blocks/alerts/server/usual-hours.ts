/** What a series did in one hour, without its few highest and lowest minutes. */
type HourRange = readonly [day: number, low: number, high: number]

/** The last days, for each hour of the day (UTC). */
export type KnownHours = readonly (readonly HourRange[])[]

const hourMs = 3_600_000
const minuteMs = 60_000
/** A week, so that a weekend has been seen. */
const minDays = 7
const maxDays = 14
/** An hour of which less was seen says nothing. */
const minMinutes = 15
/** The part of its minutes that an hour may have had out of the ordinary, at each end. */
const share = 0.05

/**
 * Knows what is usual for the hour of the day. Usual is what all earlier days but one had at this hour, with some room: so one bad day is
 * not taken for usual. Bounded: 24 hours of 14 days.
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

  /** True when an hour has ended and {@link known} has changed. */
  add(value: number, nowMs: number): boolean {
    const hour = Math.floor(nowMs / hourMs)
    const hasEnded = this.#hour !== undefined && hour !== this.#hour && this.#keep(this.#hour)
    if (hour !== this.#hour) this.#minutes = new Map()
    this.#hour = hour
    this.#minutes.set(Math.floor(nowMs / minuteMs) % 60, value)
    return hasEnded
  }

  /** What is usual now, and how far beyond it a value must be to be unusual; `undefined` until enough was seen. */
  usual(nowMs: number): { readonly low: number; readonly high: number; readonly room: number } | undefined {
    const days = this.#hours[Math.floor(nowMs / hourMs) % 24] ?? []
    if (days.length < minDays) return undefined
    const low = sorted(days.map(([, each]) => each))[1] ?? 0
    const high = sorted(days.map(([, , each]) => each)).at(-2) ?? 0
    const middle = sorted(days.map(([, least, most]) => (least + most) / 2))[days.length >> 1] ?? 0
    return { low, high, room: Math.max((high - low) / 2, Math.abs(middle) / 10) }
  }

  #keep(hour: number): boolean {
    const values = sorted([...this.#minutes.values()])
    if (values.length < minMinutes) return false
    const cut = Math.floor(values.length * share)
    const range = [Math.floor(hour / 24), short(values[cut]), short(values.at(-1 - cut))] as const
    const days = this.#hours[hour % 24]
    days?.push(range)
    if ((days?.length ?? 0) > maxDays) days?.shift()
    return true
  }
}

function sorted(values: readonly number[]): number[] {
  return values.toSorted((a, b) => a - b)
}

function short(value = 0): number {
  return Number(value.toPrecision(4))
}
