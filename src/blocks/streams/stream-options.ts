// Validates the options of stream jobs and their sources. Each function throws `invalid-argument`.
import type { Duration } from '../../core/base/duration.ts'
import { byteCount } from '../../core/contracts/byte-size.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { checkFunction, invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { checkOneOf } from '../../core/contracts/log-arguments.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { leaseTtlMs } from '../../core/block/names.ts'
import { checkPosition } from '../topics/positions.ts'
import { checkBoolean } from '../topics/topic-options.ts'
import { maxTimeMs } from './stream-event.ts'
import type { JobOptions, SourceOptions } from './stream-types.ts'

/** Limited, so that the checkpoints of all instances fit in one transaction of the store. */
export const maxInstances = 100

/** Names become parts of keys, topics and paths. */
export function checkStreamName(field: string, name: string): string {
  if (typeof name === 'string' && /^[A-Za-z0-9][A-Za-z0-9_-]{0,59}$/.test(name)) return name
  throw invalidArgument(field, name, "1 to 60 of A-Z, a-z, 0-9, '_' and '-', the first a letter or digit")
}

/** A length of event time, in whole milliseconds. */
export function spanMs(field: string, given: Duration, min = 1): number {
  const ms = durationArgument(field, given, min)
  if (Number.isInteger(ms) && ms < maxTimeMs) return ms
  throw invalidArgument(field, given, 'whole milliseconds, and less than 8,000 years')
}

export interface SourceSettings
  extends Required<Pick<SourceOptions<unknown>, 'from' | 'unreadable' | 'preload'>> {
  readonly time: SourceOptions<unknown>['time']
  readonly maxDelayMs: number
  readonly maxAheadMs: number
  readonly idleMs: number | undefined
}

export function sourceSettings(options: SourceOptions<unknown>): SourceSettings {
  assertKnownOptions(options, ['time', 'maxDelay', 'idle', 'maxAhead', 'preload', 'from', 'unreadable'])
  const { time, maxDelay = 0, maxAhead = 0, preload = false, from = 'start', unreadable = 'fail' } = options
  const { idle = time === undefined || preload ? '2s' : undefined } = options
  if (time !== undefined) checkFunction('time', time)
  if (time !== undefined && options.maxDelay === undefined)
    throw invalidArgument(
      'maxDelay',
      undefined,
      "given with time: how far events may be out of order, such as '5s', or 0 if they never are",
    )
  checkBoolean('preload', preload)
  checkOneOf('unreadable', unreadable, ['fail', 'skip'])
  checkPosition('from', from)
  if (typeof from === 'object' && !('time' in from))
    throw invalidArgument('from', from, "'start', 'end' or { time }")
  return {
    time,
    from,
    preload,
    unreadable,
    maxDelayMs: spanMs('maxDelay', maxDelay, 0),
    maxAheadMs: spanMs('maxAhead', maxAhead, 0),
    idleMs: idle === undefined ? undefined : spanMs('idle', idle),
  }
}

export interface JobSettings extends Pick<JobOptions, 'savepoint' | 'signal'> {
  readonly onError: NonNullable<JobOptions['onError']>
  readonly isOrdered: boolean
  readonly partitions: number
  readonly checkpoints: string
  readonly commitEveryMs: number
  readonly memoryBytes: number
  readonly ttlMs: number
  readonly isBatch: boolean
  readonly mayRepeat: boolean
}

export function jobSettings(options: JobOptions): JobSettings {
  const names = ['partitions', 'checkpoints', 'commitEvery', 'memory', 'ttl', 'until', 'savepoint', 'signal']
  assertKnownOptions(options, [...names, 'delivery', 'onError', 'ordered'])
  const { partitions = 4, checkpoints = 'store', commitEvery = '250ms', memory = '64MiB' } = options
  const { ttl = '10s', until, savepoint, signal, delivery = 'exactly-once' } = options
  checkOneOf('delivery', delivery, ['exactly-once', 'at-least-once'])
  const { onError = 'fail', ordered = false } = options
  checkBoolean('ordered', ordered)
  if (typeof onError === 'object' && typeof onError?.deadLetter === 'object')
    assertKnownOptions(onError, ['deadLetter'])
  else if (onError !== 'fail' && onError !== 'skip')
    throw invalidArgument('onError', onError, "'fail', 'skip' or { deadLetter: topic }")
  if (checkpoints !== 'store' && !(typeof checkpoints === 'string' && /^file:./.test(checkpoints)))
    throw invalidArgument('checkpoints', checkpoints, "'store', or 'file:' and a folder")
  if (until !== undefined) checkOneOf('until', until, ['end'])
  if (savepoint !== undefined) checkStreamName('savepoint', savepoint)
  return {
    partitions: wholeNumber('partitions', partitions, 1, maxInstances),
    checkpoints,
    commitEveryMs: durationArgument('commitEvery', commitEvery, 1),
    memoryBytes: byteCount('memory', memory),
    ttlMs: leaseTtlMs('ttl', ttl),
    isBatch: until === 'end',
    mayRepeat: delivery === 'at-least-once',
    onError,
    isOrdered: ordered,
    savepoint,
    signal,
  }
}
