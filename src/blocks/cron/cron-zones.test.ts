import { describe, expect, test } from 'vitest'
import { isoSeconds } from '../../core/base/format-time.ts'
import { cronTimes } from './cron-times.ts'

const minuteMs = 60_000
const hourMs = 60 * minuteMs
const dayMs = 24 * hourMs

/** A clock on the wall. What it shows is written as the milliseconds that it would be in UTC. */
class Wall {
  readonly #format: Intl.DateTimeFormat

  constructor(timeZone: string) {
    this.#format = new Intl.DateTimeFormat('en-US', {
      timeZone,
      year: 'numeric',
      month: 'numeric',
      day: 'numeric',
      hour: 'numeric',
      minute: 'numeric',
      second: 'numeric',
      hourCycle: 'h23',
    })
  }

  at(ms: number): number {
    const [month = 0, day, year = 0, hour, minute, second] = this.#format.format(ms).split(/\D+/).map(Number)
    return Date.UTC(year, month - 1, day, hour, minute, second)
  }
}

interface Change {
  readonly timeZone: string
  readonly atMs: number
  /** What the clocks show at that moment, and what they would have shown. */
  readonly shown: number
  readonly due: number
}

/** Changes of the clocks in these years, in every zone; one zone for each of those that have the same. */
function changesIn(years: readonly [number, number], timeZones: readonly string[]): Change[] {
  const found = new Map<string, Change>()
  for (const timeZone of timeZones) {
    const wall = new Wall(timeZone)
    const aheadAt = (ms: number): number => wall.at(ms) - ms
    for (let ms = Date.UTC(years[0], 0); ms < Date.UTC(years[1] + 1, 0); ms += dayMs) {
      const before = aheadAt(ms)
      if (aheadAt(ms + dayMs) === before) continue
      let atMs = ms
      while (aheadAt(atMs) === before) atMs += 15 * minuteMs
      // In case it is not on a quarter of an hour.
      while (aheadAt(atMs - minuteMs) !== before) atMs -= minuteMs
      const change = { timeZone, atMs, shown: wall.at(atMs), due: atMs + before }
      found.set(JSON.stringify([atMs, change.shown, change.due]), change)
    }
  }
  return [...found.values()]
}

function inField(field: string, value: number): boolean {
  return field.split(',').some((part) => {
    const [range = '', step = '1'] = part.split('/')
    const [from = '', to = from] = range.split('-')
    if (range === '*') return value % Number(step) === 0
    return value >= Number(from) && value <= Number(to) && (value - Number(from)) % Number(step) === 0
  })
}

/** Whether a time that a clock may show is one of the schedule. */
function matches(schedule: string, shown: number): boolean {
  const [minute = '', hour = '', day = '', month = '', weekday = ''] = schedule.split(' ')
  const date = new Date(shown)
  if (!inField(minute, date.getUTCMinutes()) || !inField(hour, date.getUTCHours())) return false
  if (!inField(month, date.getUTCMonth() + 1)) return false
  const dayOfMonth = date.getUTCDate()
  const isDay = day === 'L' ? new Date(shown + dayMs).getUTCDate() === 1 : inField(day, dayOfMonth)
  const [name = '', nth] = weekday.split('#')
  const isNth = nth === undefined || Math.ceil(dayOfMonth / 7) === Number(nth)
  const isWeekday = inField(name, date.getUTCDay()) && isNth
  return day === '*' || weekday === '*' ? isDay && isWeekday : isDay || isWeekday
}

/** What the page of cron promises, read minute by minute from what the clock shows between two moments. */
function promised(schedule: string, minutes: readonly number[], fromMs: number): number[] {
  const [minute = '', hour = ''] = schedule.split(' ')
  const momentOf = (index: number): number => fromMs + index * minuteMs
  if (/[*/]/.test(minute + hour))
    return minutes.flatMap((shown, index) => (matches(schedule, shown) ? [momentOf(index)] : []))
  const moments = new Set<number>()
  for (let shown = minutes[0] as number; shown <= (minutes.at(-1) as number); shown += minuteMs) {
    if (!matches(schedule, shown)) continue
    const first = minutes.indexOf(shown)
    // A time that does not exist: the clock has gone past it.
    moments.add(momentOf(first === -1 ? minutes.findIndex((later) => later > shown) : first))
  }
  return [...moments].sort((a, b) => a - b)
}

/** Schedules whose times are in the gap or the repeated hours, at their edges, and around them, by every rule for days. */
function schedulesAround({ shown, due }: Change): string[] {
  const [from, to] = [Math.min(shown, due), Math.max(shown, due)]
  const middle = from + Math.floor((to - from) / 2 / minuteMs) * minuteMs
  const daily = [from - minuteMs, from, middle, to - minuteMs, to].map((ms) => {
    const date = new Date(ms)
    return `${date.getUTCMinutes()} ${date.getUTCHours()}`
  })
  const date = new Date(middle)
  const [time, hour] = [daily[2], date.getUTCHours()]
  const [day, month, weekday] = [date.getUTCDate(), date.getUTCMonth() + 1, date.getUTCDay()]
  return [
    ...daily.map((each) => `${each} * * *`),
    `${time} ${day} ${month} *`,
    `${time} * * ${weekday}`,
    `${time} * * ${weekday}#${Math.ceil(day / 7)}`,
    `${time} 13 * ${weekday}`,
    `${time} L * *`,
    `0,30 ${hour} * * *`,
    `15 0-23 * * *`,
    '0 0 * * *',
    '59 23 * * *',
    '*/20 * * * *',
    `*/15 ${hour} * * ${weekday}`,
    `5 */2 ${day} * *`,
  ]
}

function differences(change: Change): string[] {
  const wall = new Wall(change.timeZone)
  const reachMs = Math.abs(change.shown - change.due) + 4 * hourMs
  const fromMs = change.atMs - reachMs
  const minutes = Array.from({ length: (2 * reachMs) / minuteMs }, (_, i) => wall.at(fromMs + i * minuteMs))
  const untilMs = fromMs + (minutes.length - 1) * minuteMs
  return schedulesAround(change).flatMap((schedule) => {
    const times = cronTimes(schedule, change.timeZone)
    const expected = promised(schedule, minutes, fromMs)
    const texts = (found: readonly number[]): string => found.map(isoSeconds).join(' ')
    const asked: [readonly number[], readonly number[]][] = [
      [times.between(fromMs - 1, untilMs, 10_000), expected],
      // Of too many the newest.
      [times.between(fromMs - 1, untilMs, 3), expected.slice(-3)],
      // From the moment of the change, and from within what is repeated or left out.
      ...[0, 1, 10 * minuteMs, hourMs].map((laterMs): [number[], number[]] => {
        const afterMs = change.atMs - minuteMs + laterMs
        const next = times.next(afterMs)
        return [next > untilMs ? [] : [next], expected.filter((ms) => ms > afterMs).slice(0, 1)]
      }),
    ]
    return asked
      .filter(([found, right]) => texts(found) !== texts(right))
      .map(
        ([found, right]) =>
          `${change.timeZone} ${schedule}: ${texts(found) || 'never'}, not ${texts(right) || 'never'}`,
      )
  })
}

describe('where clocks are set forward or back, every schedule comes when a look at each minute says', () => {
  test.each([
    ['Pacific/Apia', 2011, 'a whole day is left out'],
    ['America/Caracas', 2016, 'by half an hour, for good'],
    ['Asia/Pyongyang', 2018, 'by half an hour, before midnight'],
    ['Asia/Kathmandu', 1985, 'by a quarter of an hour'],
    ['Antarctica/Casey', 2010, 'by three hours'],
    ['Pacific/Kwajalein', 1993, 'over the date line'],
  ])('%s in %i: %s', (timeZone, year) => {
    const changes = changesIn([year, year], [timeZone])
    expect(changes.length).toBeGreaterThan(0)
    expect(changes.flatMap(differences)).toEqual([])
  })

  test('in every zone, in 2027', { tags: 'long' }, () => {
    const changes = changesIn([2027, 2027], Intl.supportedValuesOf('timeZone'))
    expect(changes.length).toBeGreaterThan(30)
    expect(changes.flatMap(differences)).toEqual([])
  })
})
