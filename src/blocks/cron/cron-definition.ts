import { backoffRange } from '../../core/retries/retry-policy.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import type { Duration } from '../../core/base/duration.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { keySegment, leaseTtlMs } from '../../core/block/names.ts'
import { type CronTimes, cronTimes, intervalTimes } from './cron-times.ts'
import type { CronDefinition, MissedPolicy, ScheduleOptions } from './cron-types.ts'
import { checkOptionNames } from '../../core/contracts/call-options.ts'

/** The default values of the options. */
export const cronDefaults = {
  timeZone: 'UTC',
  missed: 'run-once',
  maxMissed: 100,
  startWithin: '1m',
  overlap: 'skip',
  maxRuns: 10,
  delivery: 'at-most-once',
  attempts: 3,
  ttl: '30s',
  maxHistory: 50,
} as const

const runBackoff = { minMs: 1_000, maxMs: 60_000 }
const everyMsMin = 1_000
const everyMsMax = 365 * 86_400_000

/** Throws `invalid-argument`, naming the option. */
export function cronDefinition(options: ScheduleOptions): CronDefinition {
  checkOptionNames(options, [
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
  const { timeout, attempts, backoff } = options
  // A schedule that allows more attempts is safe to repeat, whether its run threw or was interrupted.
  const isRetried = attempts !== undefined || backoff !== undefined
  const delivery = options.delivery ?? (isRetried ? 'at-least-once' : cronDefaults.delivery)
  // Instances compare the hashes of their definitions, so the order of these fields must stay.
  const definition: CronDefinition = {
    ...timesOf(options),
    timeZone: options.timeZone ?? cronDefaults.timeZone,
    missed: missedPolicy(options.missed ?? cronDefaults.missed),
    missedMax: missedLimit(options.maxMissed ?? cronDefaults.maxMissed),
    startWithinMs: durationArgument('startWithin', options.startWithin ?? cronDefaults.startWithin),
    overlap: oneOf('overlap', options.overlap ?? cronDefaults.overlap, ['skip', 'queue', 'allow']),
    runsMax: wholeNumber('maxRuns', options.maxRuns ?? cronDefaults.maxRuns, 1, 100),
    delivery: oneOf('delivery', delivery, ['at-most-once', 'at-least-once']),
    attemptsMax: wholeNumber('attempts', attempts ?? cronDefaults.attempts, 1, 100),
    ...(isRetried && { backoff: backoffRange(backoff ?? {}, runBackoff) }),
    ...(timeout === undefined ? {} : { timeoutMs: durationArgument('timeout', timeout) }),
    ttlMs: leaseTtlMs('ttl', options.ttl ?? cronDefaults.ttl),
    historyMax: wholeNumber('maxHistory', options.maxHistory ?? cronDefaults.maxHistory, 1, 1_000),
  }
  timesOfDefinition(definition)
  return definition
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
  if (Number.isInteger(everyMs) && everyMs >= everyMsMin && everyMs <= everyMsMax) return everyMs
  throw invalidArgument('every', every, "whole milliseconds from '1s' to '365d'")
}

function oneOf<T extends string>(field: string, value: T, allowed: readonly T[]): T {
  if (allowed.includes(value)) return value
  throw invalidArgument(field, value, `one of ${allowed.map((each) => `'${each}'`).join(', ')}`)
}
