// Checks the repeat options of BullMQ's job schedulers, and computes their times.
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { cronTimes } from '../../blocks/cron/cron-times.ts'
import { badOption } from './errors.ts'

type Moment = Date | string | number

export interface RepeatOptions {
  /** A cron expression. */
  readonly pattern?: string | undefined
  /** The interval in milliseconds. The first job runs immediately. */
  readonly every?: number | undefined
  /** Time zone of the pattern. Default: that of the process. */
  readonly tz?: string | undefined
  /** The time before which no job is scheduled. */
  readonly startDate?: Moment | undefined
  /** The time after which no job is scheduled. */
  readonly endDate?: Moment | undefined
  /** The maximum number of jobs that the scheduler creates. */
  readonly limit?: number | undefined
  /** The initial iteration count, which counts towards `limit`. */
  readonly count?: number | undefined
  /** With a pattern: the first job runs at once. */
  readonly immediately?: boolean | undefined
  /** Shifts the jobs of an `every` schedule by this many milliseconds. */
  readonly offset?: number | undefined
}

/** Computes a repeatable job's next run time after `millis`, in Unix milliseconds. `undefined` stops repeating. */
export type RepeatStrategy = (
  millis: number,
  opts: RepeatOptions,
  name?: string,
) => number | undefined | Promise<number | undefined>

/** Repeat options in their stored form, with dates as milliseconds since 1970. */
export interface Repeat extends RepeatOptions {
  readonly startDate?: number | undefined
  readonly endDate?: number | undefined
}

export function checkedRepeat(options: RepeatOptions, nowMs: number): Repeat {
  const { pattern, every, immediately } = options
  const startDate = msOf(options, 'startDate')
  const endDate = msOf(options, 'endDate')
  const refuse = (what: string): Error =>
    badOption('repeat', options, `${what} defined for this repeatable job`)
  if (endDate !== undefined && endDate < nowMs)
    throw badOption('endDate', endDate, 'End date must be greater than current timestamp')
  if (pattern && every) throw refuse('Both .pattern and .every options are')
  if (!pattern && !every) throw refuse('Either .pattern or .every options must be')
  if (immediately && startDate !== undefined) throw refuse('Both .immediately and .startDate options are')
  if (options.offset) wholeNumber('offset', options.offset, 0)
  const everyMs = every ? wholeNumber('every', Math.round(every), 1) : undefined
  return { ...options, startDate, endDate, every: everyMs }
}

/** The default {@link RepeatStrategy}. */
export function getNextMillis(millis: number, options: RepeatOptions): number | undefined {
  const { pattern = '', every, tz, immediately } = options
  if (every) return slotAfter(immediately ? millis - every : millis, every, 0)
  const times = cronTimes(pattern, tz || Intl.DateTimeFormat().resolvedOptions().timeZone)
  const nextMs = immediately ? millis : times.next(Math.max(millis, msOf(options, 'startDate') ?? 0))
  return nextMs <= (msOf(options, 'endDate') ?? Number.MAX_SAFE_INTEGER) ? nextMs : undefined
}

/** Returns the next time of an interval, which keeps its phase and skips the times that it has missed. */
export function nextInterval(
  every: number,
  { startDate, offset }: Repeat,
  nowMs: number,
  lastMs?: number,
): number {
  if (lastMs !== undefined) return slotAfter(Math.max(lastMs, nowMs - 1), every, lastMs)
  if (startDate !== undefined) return Math.max(startDate, nowMs)
  return offset ? slotAfter(nowMs, every, offset) : nowMs
}

/** Returns the first time after `afterMs` that is a whole number of intervals from `originMs`. */
function slotAfter(afterMs: number, everyMs: number, originMs: number): number {
  return originMs + (Math.floor((afterMs - originMs) / everyMs) + 1) * everyMs
}

function msOf(options: RepeatOptions, field: 'startDate' | 'endDate'): number | undefined {
  const moment = options[field]
  if (!moment) return undefined
  const ms = typeof moment === 'string' ? Date.parse(moment) : Math.ceil(Number(moment))
  if (!Number.isFinite(ms)) throw invalidArgument(field, moment, 'a date')
  return ms
}
