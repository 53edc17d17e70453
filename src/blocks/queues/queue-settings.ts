// A queue's options in three forms: as the user gives them, as stated (only those set), and with their defaults.
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import type { BackoffRange } from '../../core/base/backoff.ts'
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { QueueLimits, Rate } from '../../core/contracts/job-store.ts'
import { type BackoffOption, patientRetries } from '../../core/retries/retry-policy.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'

/** A rate limit over a sliding window. */
export interface RateOption {
  /** The maximum number of jobs that start within one window. */
  readonly max: number
  /** The length of the window. */
  readonly per: Duration
}

/** Settings for the whole queue, across all processes. An option that one process sets holds for all. */
export interface QueueSettingsOptions {
  /** The maximum number of running jobs across all workers. Default: no limit. */
  readonly concurrency?: number
  /** Limits how many jobs start per time window, across all workers. Default: no limit. */
  readonly rate?: RateOption
  /**
   * Limits for each group of jobs that share a `key`. With `concurrency: 1`, a key's jobs run in order.
   * Default: no limits.
   */
  readonly perKey?: { readonly concurrency?: number; readonly rate?: RateOption }
  /** The maximum number of attempts before a job goes to the dead-letter queue, from 1 to 1,000. Default 10. */
  readonly attempts?: number
  /**
   * The delays between attempts. They double from `first` to `max`, and jitter shortens each by up to 50%.
   * Default: from 1 second to 1 hour.
   */
  readonly backoff?: BackoffOption
  /** How long a finished job and its result are kept. Default `'1h'`. */
  readonly keepFor?: Duration | undefined
  /** How many finished jobs are kept. */
  readonly results?: {
    /** The maximum number of results to keep, up to 1,000,000. Default: as many as fit into 64 MiB, and at least 1,000. */
    readonly max?: number
    /**
     * Whether a completed job keeps its data, so that a search finds it. Of larger data, it keeps the first
     * 16,384 characters. Default true.
     */
    readonly data?: boolean | undefined
  }
}

/** The options that one process has set, checked and without defaults. Each is merged across processes on its own. */
export interface StatedSettings {
  readonly concurrency?: number
  readonly rate?: Rate
  readonly 'perKey.concurrency'?: number
  readonly 'perKey.rate'?: Rate
  readonly attempts?: number
  readonly backoff?: BackoffRange
  /** In milliseconds. */
  readonly keepFor?: number
  readonly 'results.max'?: number
  readonly 'results.data'?: boolean
}

/** The settings with their defaults. */
export interface QueueSettings extends QueueLimits {
  readonly attempts: number
  readonly backoff: BackoffRange
  readonly results: {
    readonly forMs: number
    readonly most: number
    readonly data?: boolean | undefined
  }
}

export const settingNames = ['concurrency', 'rate', 'perKey', 'attempts', 'backoff', 'results'] as const
const maxCount = 1_000_000
const defaultKeepMs = 3_600_000
/** Without `results.max`, this many are kept however large they are. */
const minResults = 1_000

/** Checks the options, and fills in the defaults. Throws `invalid-argument`. */
export function queueSettings(options: QueueSettingsOptions = {}): QueueSettings {
  return settingsFrom(statedSettings(options))
}

/** Checks the options, and leaves out those that are not set. Throws `invalid-argument`. */
export function statedSettings(options: QueueSettingsOptions): StatedSettings {
  const { concurrency, rate, perKey, attempts, backoff, keepFor, results } = options
  assertKnownOptions(perKey ?? {}, ['concurrency', 'rate'])
  for (const each of [rate, perKey?.rate]) if (each !== undefined) assertKnownOptions(each, ['max', 'per'])
  assertKnownOptions(results ?? {}, ['max', 'data'])
  if (typeof results?.data !== 'boolean' && results?.data !== undefined)
    throw invalidArgument('results.data', results.data, 'true or false')
  const count = (field: string, given: number | undefined, min: number, max = maxCount) =>
    given === undefined ? undefined : wholeNumber(field, given, min, max)
  return withDefaults(
    {},
    {
      concurrency: count('concurrency', concurrency, 1),
      rate: rateOf('rate', rate),
      'perKey.concurrency': count('perKey.concurrency', perKey?.concurrency, 1),
      'perKey.rate': rateOf('perKey.rate', perKey?.rate),
      attempts: count('attempts', attempts, 1, 1_000),
      backoff: backoff === undefined ? undefined : backoffFrom(backoff),
      keepFor: keepFor === undefined ? undefined : durationArgument('keepFor', keepFor),
      'results.max': count('results.max', results?.max, 0),
      'results.data': results?.data,
    },
  )
}

export function settingsFrom(stated: StatedSettings): QueueSettings {
  const { attempts = patientRetries.attempts, backoff = backoffFrom() } = stated
  const forMs = stated.keepFor ?? defaultKeepMs
  const results = { forMs, most: stated['results.max'] ?? minResults, data: stated['results.data'] }
  return { ...limitsFrom(stated), attempts, backoff, results }
}

export function limitsFrom(stated: StatedSettings): QueueLimits {
  const perKey = { concurrency: stated['perKey.concurrency'], rate: stated['perKey.rate'] }
  const { concurrency, rate } = stated
  return { concurrency, rate, perKey: hasLimits(perKey) ? perKey : undefined }
}

export function statedLimits({ concurrency, rate, perKey }: QueueLimits): StatedSettings {
  const copy = (each: Rate | undefined) => each && { max: each.max, perMs: each.perMs }
  const ofKeys = { 'perKey.concurrency': perKey?.concurrency, 'perKey.rate': copy(perKey?.rate) }
  return withDefaults({}, { concurrency, rate: copy(rate), ...ofKeys })
}

/** Checks a backoff, and fills in the defaults. Throws `invalid-argument`. */
export function backoffFrom(options: BackoffOption = {}): BackoffRange {
  assertKnownOptions(options, ['first', 'max'])
  const { first, max } = withDefaults({ first: '1s', max: '1h' }, options)
  const minMs = durationArgument('backoff.first', first)
  return { minMs, maxMs: Math.max(minMs, durationArgument('backoff.max', max)) }
}

export function rateOf(field: string, rate: RateOption | undefined): Rate | undefined {
  if (rate === undefined) return undefined
  return {
    max: wholeNumber(`${field}.max`, rate.max, 1, maxCount),
    perMs: Math.max(1, Math.ceil(durationArgument(`${field}.per`, rate.per))),
  }
}

export function hasLimits({ concurrency, rate, perKey }: QueueLimits = {}): boolean {
  return (concurrency ?? rate ?? perKey?.concurrency ?? perKey?.rate) !== undefined
}
