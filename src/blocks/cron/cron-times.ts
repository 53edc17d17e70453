import { formatDurationMs } from '../../core/base/duration.ts'
import { Cron, CronPattern } from 'croner'
import { errorText } from '../../core/base/error-text.ts'
import { isoSeconds } from '../../core/base/format-time.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { ZoneOffsets } from './zone-offsets.ts'

/** The occurrences of a schedule: a pure function of its definition and, for a time zone, of the rules that this Node.js knows. */
export interface CronTimes {
  /** The first occurrence after `afterMs`. */
  next(afterMs: number): number
  /** Those after `afterMs` up to `untilMs`, in order; of more than `max` the newest. */
  between(afterMs: number, untilMs: number, max: number): readonly number[]
}

const nicknames = new Set(['@hourly', '@daily', '@midnight', '@weekly', '@monthly', '@yearly', '@annually'])
const fullNames =
  /\b(january|february|march|april|june|july|august|september|october|november|december|(sun|mon|tues|wednes|thurs|fri|satur)day)\b/gi
const maxChars = 256
const dayMs = 86_400_000

/** At whole multiples of `everyMs` since 1970. */
export function intervalTimes(everyMs: number): CronTimes {
  const next = (afterMs: number): number => (Math.floor(afterMs / everyMs) + 1) * everyMs
  return {
    next,
    between: (afterMs, untilMs, max) => {
      const last = Math.floor(untilMs / everyMs) * everyMs
      const count = Math.min(max, Math.round((last - next(afterMs)) / everyMs) + 1)
      return Array.from({ length: Math.max(0, count) }, (_, index) => last - (count - 1 - index) * everyMs)
    },
  }
}

/**
 * Throws `invalid-argument` for an expression or a time zone that cannot be read, and for one that never comes (the 30th of February).
 *
 * The calendar gives the times that clocks show, and the zone the moments at which they do. If seconds, minutes and hours are plain numbers, lists or
 * ranges, an occurrence is the moment at which the clocks first reach its time: after a gap all that lay in it at once, and in a repeated hour only the
 * first coming. With `*` or a step in these fields it is every moment at which the clocks show a time that matches. So does Vixie cron (Debian's crontab(5)).
 */
export function cronTimes(schedule: string, timeZone: string): CronTimes {
  const zone = zoneOf(timeZone)
  const { calendar, isFixed } = parse(schedule)
  // Any moment will do: what comes once comes again within the 28 years of the calendar, and the missing leap year.
  if (showsAfter(calendar, 0) === undefined)
    throw invalidArgument('schedule', schedule, 'a cron expression that matches a future date')
  // Each instance asks again at every change of the schedule, and a distant occurrence takes milliseconds to find.
  let last = { afterMs: NaN, nextMs: 0 }
  const next = (afterMs: number): number => {
    if (afterMs !== last.afterMs) last = { afterMs, nextMs: nextIn(zone, calendar, isFixed, afterMs) }
    return last.nextMs
  }
  return {
    next,
    between: (afterMs, untilMs, max) =>
      upTo(next, afterMs, untilMs, max) ?? newest(next, calendar, zone, afterMs, untilMs, max),
  }
}

/** `wall` is the time that the clocks show, as milliseconds as if it were UTC; times up to it are over. */
function nextIn(zone: ZoneOffsets, calendar: Cron, isFixed: boolean, afterMs: number): number {
  let fromMs = afterMs
  let offsetMs = zone.at(fromMs)
  let wall = fromMs + offsetMs
  if (isFixed) wall = Math.max(wall, latestShown(zone, fromMs))
  for (;;) {
    const shown = showsAfter(calendar, wall)
    if (shown === undefined) return Number.POSITIVE_INFINITY
    const changeMs = zone.changeBetween(fromMs, shown - offsetMs)
    if (changeMs === undefined) return shown - offsetMs
    const formerMs = offsetMs
    offsetMs = zone.at(changeMs)
    if (isFixed && shown < changeMs + offsetMs) return changeMs
    wall = changeMs + (isFixed ? Math.max(formerMs, offsetMs) : offsetMs) - 1
    fromMs = changeMs
  }
}

/** What the clocks showed before they were last set back; no clock was ever set back by more than a day. */
function latestShown(zone: ZoneOffsets, ms: number): number {
  const changeMs = zone.changeBetween(ms - dayMs, ms)
  return changeMs === undefined ? Number.NEGATIVE_INFINITY : changeMs - 1 + zone.at(changeMs - 1)
}

function showsAfter(calendar: Cron, wall: number): number | undefined {
  return calendar.nextRun(timeText(wall))?.getTime()
}

/** Undefined when there are more than `max`. */
function upTo(
  next: (afterMs: number) => number,
  afterMs: number,
  untilMs: number,
  max: number,
): number[] | undefined {
  const times: number[] = []
  for (let at = next(afterMs); at <= untilMs; at = next(at)) {
    if (times.length === max) return undefined
    times.push(at)
  }
  return times
}

/** The calendar, read backwards, tells about where to begin. Of times in a gap many are one occurrence: then from further back. */
function newest(
  next: (afterMs: number) => number,
  calendar: Cron,
  zone: ZoneOffsets,
  afterMs: number,
  untilMs: number,
  max: number,
): readonly number[] {
  const offsetMs = zone.at(untilMs)
  for (let count = max; ; count *= 2) {
    const first = calendar.previousRuns(count, timeText(untilMs + offsetMs + 1_000))[count - 1]
    const fromMs = first === undefined ? afterMs : Math.max(afterMs, first.getTime() - offsetMs - 1)
    const times = upTo(next, fromMs, untilMs, Number.POSITIVE_INFINITY) ?? []
    if (times.length >= max || fromMs === afterMs) return times.slice(-max)
  }
}

/** `calendar` knows no time zone. */
function parse(schedule: string): { readonly calendar: Cron; readonly isFixed: boolean } {
  const allowed =
    "a cron expression of five fields ('0 3 * * *': minute, hour, day, month, weekday), six with seconds in front, or '@daily'"
  if (typeof schedule !== 'string' || schedule.length > maxChars)
    throw invalidArgument('schedule', schedule, allowed)
  const text = schedule.trim().replace(fullNames, (name) => name.slice(0, 3))
  const parts = text.split(/\s+/)
  const isNickname = parts.length === 1 && nicknames.has(text.toLowerCase())
  if (!isNickname && parts.length !== 5 && parts.length !== 6)
    throw invalidArgument('schedule', schedule, allowed)
  try {
    // `sloppyRanges` allows a step from a number, such as `5/15`.
    const syntax = { fixedTimeRule: 'no-wildcard', sloppyRanges: true } as const
    const { isFixedTime } = new CronPattern(text, undefined, syntax)
    return { calendar: new Cron(text, { ...syntax, utcOffset: 0 }), isFixed: isFixedTime }
  } catch (error) {
    const why = errorText(error)
    throw invalidArgument('schedule', schedule, `${allowed}; ${why.replace(/^CronPattern: /, '')}`)
  }
}

function zoneOf(timeZone: string): ZoneOffsets {
  try {
    if (typeof timeZone === 'string') return new ZoneOffsets(timeZone)
  } catch {
    // It says no more than the error below.
  }
  throw invalidArgument('timeZone', timeZone, "a time zone that this Node.js knows, such as 'Europe/Berlin'")
}

/** ISO 8601 in whole seconds, rounded down: `2030-01-01T03:00:00Z`. */
export function timeText(wallMs: number): string {
  return isoSeconds(wallMs)
}

export function timesText(times: {
  schedule?: string | undefined
  everyMs?: number | undefined
  timeZone?: string | undefined
}): string {
  const { schedule, everyMs = 0, timeZone = 'UTC' } = times
  return schedule === undefined ? `every ${formatDurationMs(everyMs)}` : `${schedule} (${timeZone})`
}
