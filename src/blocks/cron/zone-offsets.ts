const dayMs = 86_400_000
/** Shorter than any gap between two clock changes of one zone since 1970. The closest, in Gaza, are a week apart. */
const probeMs = 6 * dayMs

/** How far the clocks of a time zone are ahead of UTC, by the rules that this Node.js knows. */
export class ZoneOffsets {
  readonly #format: Intl.DateTimeFormat

  /** Throws a `RangeError` for an unknown zone. */
  constructor(timeZone: string) {
    this.#format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
  }

  /** The offset at this time, in milliseconds. It is negative west of Greenwich. */
  at(ms: number): number {
    // The text ends in `GMT`, `GMT+05:45` or, before 1972 in Liberia, `GMT-00:44:30`.
    const [, sign, hours, minutes, seconds = 0] =
      /GMT([+\-\u2212])(\d+):(\d+)(?::(\d+))?$/.exec(this.#format.format(ms)) ?? []
    if (sign === undefined) return 0
    const offsetMs = (Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds)) * 1_000
    return sign === '+' ? offsetMs : -offsetMs
  }

  /** The time of the first change of offset after `afterMs`, up to `untilMs`. */
  changeBetween(afterMs: number, untilMs: number): number | undefined {
    const offsetMs = this.at(afterMs)
    let unchangedMs = afterMs
    while (unchangedMs < untilMs) {
      const probe = Math.min(unchangedMs + probeMs, untilMs)
      if (this.at(probe) !== offsetMs) return this.#bisect(unchangedMs, probe, offsetMs)
      unchangedMs = probe
    }
    return undefined
  }

  /** Finds the change by bisection. Changes fall on whole seconds. */
  #bisect(unchangedMs: number, changedMs: number, offsetMs: number): number {
    let low = Math.floor(unchangedMs / 1_000)
    let high = Math.ceil(changedMs / 1_000)
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2)
      if (this.at(middle * 1_000) === offsetMs) low = middle
      else high = middle
    }
    return high * 1_000
  }
}
