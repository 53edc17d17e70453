// Validates the options of topics and applies their defaults. Each function throws `invalid-argument`.
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { byteCount } from '../../core/contracts/byte-size.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { assertKnownOptions, warnOfNoEffect } from '../../core/contracts/known-options.ts'
import { logLimits, type TopicSettings } from '../../core/contracts/log.ts'
import { checkOneOf } from '../../core/contracts/log-arguments.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { isStandardSchema } from '../../core/schemas/standard-schema.ts'
import { checkedName, leaseTtlMs } from '../../core/block/names.ts'
import { backoffRange, patientRetries, type RetryPolicy } from '../../core/retries/retry-policy.ts'
import { assignments } from './assignment.ts'
import { checkPosition } from './positions.ts'
import type {
  ConsumeOptions,
  TopicConfiguration,
  TopicOptions,
  TopicProcessOptions,
  TopicReadOptions,
} from './topic-types.ts'

export const messageOptionNames = ['key', 'headers', 'partition']

const topicOptionNames = [
  ...['partitions', 'retention', 'compact', 'create', 'schema', 'codec'],
  ...['partitioner', 'acks', 'compression', 'producer'],
]
/** Leaves room for a prefix in a producer's ID. */
const maxProducerChars = 190

export function checkTopicOptions<Data>(options: TopicOptions<Data>): void {
  assertKnownOptions(options, topicOptionNames)
  const { partitions, create = true, schema, codec, partitioner = 'key', producer } = options
  if (partitions !== undefined) wholeNumber('partitions', partitions, 1, logLimits.maxPartitions)
  checkBoolean('create', create)
  if (schema !== undefined && !isStandardSchema(schema))
    throw invalidArgument('schema', schema, 'a Standard Schema, such as a Zod schema')
  if (codec !== undefined && (typeof codec?.encode !== 'function' || typeof codec.decode !== 'function'))
    throw invalidArgument('codec', codec, 'an object with the functions encode and decode')
  if (typeof partitioner !== 'function' && partitioner !== 'key' && partitioner !== 'round-robin')
    throw invalidArgument('partitioner', partitioner, "'key', 'round-robin' or a function")
  checkOneOf('acks', options.acks ?? 'quorum', ['none', 'leader', 'quorum'])
  checkOneOf('compression', options.compression ?? 'none', ['none', 'gzip'])
  if (producer !== undefined && checkedName('producer', producer).length > maxProducerChars)
    throw invalidArgument('producer', producer, `at most ${maxProducerChars} characters`)
  settingsFrom(options)
}

/** The same options, whose `retention` may also be a duration. */
export type ShortRetention<Options> = Omit<Options, 'retention'> & {
  /** Deletes messages beyond this age, such as `'7d'`, or beyond a `size` per partition. Default: keep everything. */
  readonly retention?: Duration | TopicConfiguration['retention']
}

export function withFullRetention<Options>(options: ShortRetention<Options>): Options {
  const time = options?.retention
  return (
    typeof time === 'string' || typeof time === 'number' ? { ...options, retention: { time } } : options
  ) as Options
}

/** Returns only the settings that are given. A `retention` sets both of its limits. */
export function settingsFrom({ retention, compact }: TopicConfiguration): Partial<TopicSettings> {
  if (compact !== undefined) checkBoolean('compact', compact)
  const compacted = compact === undefined ? {} : { compact }
  if (retention === undefined) return compacted
  if (typeof retention !== 'object' || retention === null)
    throw invalidArgument('retention', retention, "an object, such as { time: '7d', size: '1GiB' }")
  assertKnownOptions(retention, ['time', 'size'])
  const { time, size } = retention
  return {
    ...compacted,
    retentionMs: time === undefined ? undefined : Math.round(durationArgument('retention.time', time, 1)),
    retentionBytes: size === undefined ? undefined : byteCount('retention.size', size),
  }
}

export function checkReadOptions(options: TopicReadOptions): void {
  assertKnownOptions(options, ['from', 'partitions', 'until', 'unreadable', 'signal'])
  const { from = 'start', partitions, until = 'end', unreadable = 'fail' } = options
  checkPosition('from', from)
  checkOneOf('until', until, ['end'])
  checkOneOf('unreadable', unreadable, ['fail', 'skip'])
  if (partitions === undefined) return
  if (!Array.isArray(partitions) || partitions.length === 0)
    throw invalidArgument('partitions', partitions, 'a list of one or more partitions')
  for (const partition of partitions as readonly number[]) wholeNumber('partitions', partition, 0)
}

const consumeDefaults: Required<Omit<ConsumeOptions, 'signal' | 'handOverTimeout'>> = {
  assignment: 'cooperative',
  commit: 'auto',
  commitEvery: '500ms',
  from: 'start',
  batchSize: 500,
  ttl: '10s',
  unreadable: 'fail',
}

export interface ConsumeSettings
  extends Required<Pick<ConsumeOptions, 'assignment' | 'commit' | 'from' | 'batchSize' | 'unreadable'>> {
  readonly commitEveryMs: number
  readonly ttlMs: number
  /** If `undefined`, a partition moves only once its message is finished. */
  readonly handOverMs: number | undefined
}

export function consumeSettings(options: ConsumeOptions): ConsumeSettings {
  assertKnownOptions(options, [...Object.keys(consumeDefaults), 'handOverTimeout', 'signal'])
  const given = withDefaults(consumeDefaults, options)
  const { assignment, commit, from, unreadable } = given
  const { handOverTimeout } = options
  checkOneOf('assignment', assignment, assignments)
  checkOneOf('commit', commit, ['auto', 'manual'])
  if (commit === 'manual') warnOfNoEffect(options, ['commitEvery'], "with commit: 'manual'")
  checkOneOf('unreadable', unreadable, ['fail', 'skip'])
  checkPosition('from', from)
  if (typeof from === 'object' && !('time' in from))
    throw invalidArgument('from', from, "'start', 'end' or { time }; resetOffsets sets offsets")
  return {
    assignment,
    commit,
    from,
    unreadable,
    batchSize: wholeNumber('batchSize', given.batchSize, 1, 100_000),
    commitEveryMs: durationArgument('commitEvery', given.commitEvery),
    ttlMs: leaseTtlMs('ttl', given.ttl),
    handOverMs:
      handOverTimeout === undefined ? undefined : durationArgument('handOverTimeout', handOverTimeout),
  }
}

export function processSettings(options: TopicProcessOptions): {
  retries: RetryPolicy
  consuming: ConsumeOptions
} {
  assertKnownOptions(options, [
    'attempts',
    'backoff',
    'assignment',
    'commitEvery',
    'from',
    'ttl',
    'handOverTimeout',
    'signal',
  ])
  const { attempts = patientRetries.attempts, backoff = {}, ...consuming } = options
  const retries = {
    attempts: wholeNumber('attempts', attempts, 1),
    backoff: backoffRange(backoff, patientRetries.backoff),
  }
  return { retries, consuming }
}

export function checkBoolean(field: string, value: boolean): void {
  if (typeof value !== 'boolean') throw invalidArgument(field, value, 'true or false')
}
