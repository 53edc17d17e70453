import { maxCrashes } from '../../core/block/interrupted-work.ts'
import { backoffRange } from '../../core/retries/retry-policy.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import type { Duration } from '../../core/base/duration.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { keySegment, leaseTtlMs } from '../../core/block/names.ts'
import { mergeStated } from '../../core/block/stated-options.ts'
import { type CronTimes, cronTimes, intervalTimes } from './cron-times.ts'
import type { CronDefinition, MissedPolicy, ScheduleOptions } from './cron-types.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'

/** The default values of the options. */
export const cronDefaults = {
  timeZone: 'UTC',
  missed: 'run-once',
  maxMissed: 100,
  startWithin: '1m',
  overlap: 'skip',
  maxRuns: 10,
  delivery: 'at-least-once',
  attempts: 3,
  ttl: '30s',
  maxHistory: 50,
} as const

const runBackoff = { minMs: 1_000, maxMs: 60_000 }
const minEveryMs = 1_000
const maxEveryMs = 365 * 86_400_000

/** The options that one instance has set explicitly, without defaults. */
export type StatedSchedule = Partial<CronDefinition>

/** Checks the options of `cron.schedule`. Throws `invalid-argument`, naming the option. */
export function statedSchedule(options: ScheduleOptions): StatedSchedule {
  assertKnownOptions(options, [
    'name',
    'schedule',
    'every',
    'timeout',
    'backoff',
    'signal',
    'replace',
    'run',
    ...Object.keys(cronDefaults),
  ])
  keySegment('name', options.name)
  if (typeof options.run !== 'function') throw invalidArgument('run', options.run, 'a function')
  const stated: StatedSchedule = {
    ...timesOf(options),
    timeZone: options.timeZone ?? undefined,
    missed: ifSet(options.missed, missedPolicy),
    missedMax: ifSet(options.maxMissed, missedLimit),
    startWithinMs: ifSet(options.startWithin, (given) => durationArgument('startWithin', given)),
    overlap: ifSet(options.overlap, (given) => oneOf('overlap', given, ['skip', 'queue', 'allow'])),
    runsMax: ifSet(options.maxRuns, (given) => wholeNumber('maxRuns', given, 1, 100)),
    delivery: ifSet(options.delivery, (given) => oneOf('delivery', given, ['at-most-once', 'at-least-once'])),
    attemptsMax: ifSet(options.attempts, (given) => wholeNumber('attempts', given, 1, 100)),
    backoff: ifSet(options.backoff, (given) => backoffRange(given, runBackoff)),
    timeoutMs: options.timeout === undefined ? undefined : durationArgument('timeout', options.timeout),
    ttlMs: ifSet(options.ttl, (given) => leaseTtlMs('ttl', given)),
    historyMax: ifSet(options.maxHistory, (given) => wholeNumber('maxHistory', given, 1, 1_000)),
  }
  timesOfDefinition(cronDefinition(stated))
  return stated
}

/** Builds a full definition. Options that `own` omits come from other instances, oldest first, or else the defaults. */
export function cronDefinition(own: StatedSchedule, others: readonly StatedSchedule[] = []): CronDefinition {
  const { schedule, everyMs } = own
  const statements = [...others, own].map((each) => ({
    program: '',
    // Another instance's time zone applies only if that instance has the same cron expression.
    options: each.schedule === schedule ? each : { ...each, timeZone: undefined },
  }))
  const stated = mergeStated<StatedSchedule>(statements).options
  const { delivery = cronDefaults.delivery, timeoutMs } = stated
  // Without `attempts` or `backoff`, only crashes are retried, and `attemptsMax` then limits those.
  const retriesErrors = stated.attemptsMax !== undefined || stated.backoff !== undefined
  // Instances compare the hashes of their definitions, so the order of these fields must stay.
  return {
    ...(schedule === undefined ? { everyMs } : { schedule }),
    timeZone: stated.timeZone ?? cronDefaults.timeZone,
    missed: stated.missed ?? cronDefaults.missed,
    missedMax: stated.missedMax ?? cronDefaults.maxMissed,
    startWithinMs: stated.startWithinMs ?? durationArgument('startWithin', cronDefaults.startWithin),
    overlap: stated.overlap ?? cronDefaults.overlap,
    runsMax: stated.runsMax ?? cronDefaults.maxRuns,
    delivery,
    attemptsMax:
      stated.attemptsMax ??
      (retriesErrors || delivery === 'at-most-once' ? cronDefaults.attempts : maxCrashes),
    ...(retriesErrors && { backoff: stated.backoff ?? runBackoff }),
    ...(timeoutMs === undefined ? {} : { timeoutMs }),
    ttlMs: stated.ttlMs ?? leaseTtlMs('ttl', cronDefaults.ttl),
    historyMax: stated.historyMax ?? cronDefaults.maxHistory,
  }
}

function ifSet<Given, Checked>(
  given: Given | undefined,
  check: (given: Given) => Checked,
): Checked | undefined {
  return given === undefined || given === null ? undefined : check(given)
}

export function missedPolicy(given: MissedPolicy): MissedPolicy {
  return oneOf('missed', given, ['skip', 'run-once', 'run-all'])
}

export function missedLimit(given: number): number {
  return wholeNumber('maxMissed', given, 1, 500)
}

export function timesOfDefinition({ schedule, everyMs, timeZone }: CronDefinition): CronTimes {
  if (schedule !== undefined) return cronTimes(schedule, timeZone)
  if (everyMs !== undefined) return intervalTimes(everyMs)
  throw invalidArgument('schedule', undefined, 'set, unless `every` is set')
}

function timesOf({ schedule, every, timeZone }: ScheduleOptions): { schedule: string } | { everyMs: number } {
  if (schedule !== undefined && every !== undefined)
    throw invalidArgument('every', every, 'omitted when `schedule` is set')
  if (schedule !== undefined) return { schedule }
  if (every === undefined) throw invalidArgument('schedule', schedule, 'set, unless `every` is set')
  if (timeZone !== undefined) throw invalidArgument('timeZone', timeZone, 'omitted when `every` is set')
  return { everyMs: intervalMs(every) }
}

function intervalMs(every: Duration): number {
  const everyMs = durationArgument('every', every)
  if (Number.isInteger(everyMs) && everyMs >= minEveryMs && everyMs <= maxEveryMs) return everyMs
  throw invalidArgument('every', every, "whole milliseconds from '1s' to '365d'")
}

function oneOf<T extends string>(field: string, value: T, allowed: readonly T[]): T {
  if (allowed.includes(value)) return value
  throw invalidArgument(field, value, `one of ${allowed.map((each) => `'${each}'`).join(', ')}`)
}
