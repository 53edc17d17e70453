// Validates a user's health check options, and converts them to the form that the registry stores.
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { httpUrlArgument, parseHostPort } from '../../core/contracts/address.ts'
import { invalidArgument, refusal, type AlthingError } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { ActiveCheck, CheckSchedule, CheckSpec, CheckTiming, HealthCheck } from './check-types.ts'

export const checkDefaults: CheckTiming = {
  intervalMs: 5_000,
  timeoutMs: 2_000,
  unhealthyAfter: 3,
  healthyAfter: 2,
  flapChangesMax: 4,
  flapWindowMs: 60_000,
}

export const checkFields = [
  'run',
  'http',
  'tcp',
  'script',
  'expectStatus',
  'interval',
  'timeout',
  'unhealthyAfter',
  'healthyAfter',
  'flap',
  'by',
  'removeAfter',
]

const maxTargetChars = 1_024
const maxArguments = 32
/** More frequent checks would burden the checked instance. */
const minIntervalMs = 10

/** Validates a check's schedule and applies the defaults. Throws `invalid-argument`. */
export function checkTiming(schedule: CheckSchedule): CheckTiming {
  const { interval, timeout, flap } = schedule
  if (flap !== undefined) assertKnownOptions(flap, ['maxChanges', 'window'])
  const timing = {
    intervalMs: durationArgument('check.interval', interval ?? checkDefaults.intervalMs),
    timeoutMs: durationArgument('check.timeout', timeout ?? checkDefaults.timeoutMs),
    unhealthyAfter: count('unhealthyAfter', schedule.unhealthyAfter ?? checkDefaults.unhealthyAfter),
    healthyAfter: count('healthyAfter', schedule.healthyAfter ?? checkDefaults.healthyAfter),
    flapChangesMax: count('flap.maxChanges', flap?.maxChanges ?? checkDefaults.flapChangesMax),
    flapWindowMs: durationArgument('check.flap.window', flap?.window ?? checkDefaults.flapWindowMs),
  }
  if (timing.intervalMs < minIntervalMs) {
    throw invalidArgument('check.interval', interval, `${minIntervalMs} ms or more`)
  }
  if (timing.timeoutMs <= 0) throw invalidArgument('check.timeout', timeout, 'more than 0')
  return timing
}

/** Returns the stored form of an HTTP, TCP or script check, or `undefined` for a function check. */
export function checkSpec(given: HealthCheck): CheckSpec | undefined {
  const check = withDefaults({}, given) as HealthCheck
  const kinds = ['run', 'http', 'tcp', 'script'].filter((kind) => Object.hasOwn(check, kind))
  if (kinds.length !== 1) {
    throw invalidArgument('check', kinds.join(' and ') || check, "one of 'run', 'http', 'tcp' and 'script'")
  }
  if ('run' in check) {
    if (typeof check.run !== 'function') throw invalidArgument('check.run', check.run, 'a function')
    return undefined
  }
  const { by = 'self', removeAfter } = check
  if (by !== 'self' && by !== 'cluster') throw invalidArgument('check.by', by, "'self' or 'cluster'")
  if (removeAfter !== undefined && by === 'self') {
    throw invalidArgument('check.removeAfter', removeAfter, "absent, unless the check is by: 'cluster'")
  }
  return {
    ...checkTiming(check),
    ...targetOf(check),
    by,
    removeAfterMs: removeAfter === undefined ? undefined : durationArgument('check.removeAfter', removeAfter),
  }
}

function targetOf(check: ActiveCheck): Pick<CheckSpec, 'kind' | 'target' | 'args' | 'expectStatus'> {
  if ('http' in check) {
    return {
      kind: 'http',
      target: httpUrlArgument('check.http', check.http),
      expectStatus: statusRange(check.expectStatus),
    }
  }
  if ('tcp' in check) {
    const port = typeof check.tcp === 'string' ? parseHostPort(check.tcp)?.port : undefined
    if (port === undefined || port === 0 || check.tcp.length > maxTargetChars) {
      throw invalidArgument('check.tcp', check.tcp, "of the form 'host:port'")
    }
    return { kind: 'tcp', target: check.tcp }
  }
  const { script } = check
  const isArgv =
    Array.isArray(script) && script.every((part) => typeof part === 'string' && !part.includes('\0'))
  const [program = '', ...args] = isArgv ? script : []
  if (program === '' || args.length > maxArguments || script.join(' ').length > maxTargetChars) {
    const allowed = `a program and at most ${maxArguments} arguments, ${maxTargetChars} characters in all`
    throw invalidArgument('check.script', script, allowed)
  }
  return { kind: 'script', target: program, args }
}

function statusRange(given: number | readonly [number, number] = [200, 299]): readonly [number, number] {
  const [first, last] = typeof given === 'number' ? [given, given] : given
  const isStatus = (status: number): boolean => Number.isInteger(status) && status >= 100 && status <= 599
  if (isStatus(first) && isStatus(last) && first <= last) return [first, last]
  throw invalidArgument('check.expectStatus', given, 'a status from 100 to 599, or a range [first, last]')
}

/** The error for a health report of an instance that the cluster checks. */
export function checkedByCluster(): AlthingError {
  const problem = 'the cluster checks this instance, so it cannot report its own health'
  return refusal('conflict', `${problem}; register it without a cluster health check to do so`)
}

function count(field: string, value: number): number {
  return wholeNumber(`check.${field}`, value, 1, 100)
}
