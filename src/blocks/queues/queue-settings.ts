import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { resolveAliases } from '../../core/contracts/option-aliases.ts'
import type { BackoffRange } from '../../core/base/backoff.ts'
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { QueueLimits, Rate } from '../../core/contracts/job-store.ts'
import type { BackoffOption } from '../../core/retries/retry-policy.ts'
import { checkOptionNames, type Setting } from '../../core/contracts/call-options.ts'
import type { Lenient } from '../../core/base/lenient.ts'

/** A rate limit over a sliding window. */
export interface RateOption {
  /** The maximum number of jobs that start within one window. */
  readonly max: number
  /** The length of the window. */
  readonly per: Duration
}

/** Settings for the whole queue, across all processes. Those of the most recently started worker apply. */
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
  /**
   * The maximum number of attempts before a job goes to the dead-letter queue, from 1 to 1,000. Default 3,
   * or 10 with `compatibility: '0.5'`.
   */
  readonly attempts?: number
  /**
   * The delays between attempts. They double from `first` to `max`, and jitter shortens each by up to 50%.
   * Default: from 1 second to 1 hour.
   */
  readonly backoff?: BackoffOption
  /** How long a finished job and its result are kept. Default `'1h'`. */
  readonly keepFor?: Lenient<Duration>
  /** How many finished jobs are kept. Default: the newest 1,000. */
  readonly results?: {
    /** @deprecated Use `keepFor`. */
    readonly for?: Duration
    /** The maximum number of results to keep, up to 1,000,000. Default 1,000. */
    readonly max?: number
    /** @deprecated Use `max`. */
    readonly most?: number
    /**
     * Whether a completed job keeps its data, so that a search finds it. Of larger data, it keeps the first
     * 16,384 characters. It needs `compatibility: '0.5'` or later. Default false, or true with `compatibility: '0.7'`.
     */
    readonly data?: Lenient<boolean>
  }
}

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
const most = 1_000_000

/** Checked, with the defaults. Throws `invalid-argument`. */
export function queueSettings(options: QueueSettingsOptions = {}, setting: Setting = {}): QueueSettings {
  const { concurrency, rate, perKey, attempts } = withDefaults({ attempts: 3 }, options)
  checkOptionNames(perKey ?? {}, ['concurrency', 'rate'])
  for (const each of [rate, perKey?.rate]) checkOptionNames(each, ['max', 'per'])
  checkOptionNames(options.results ?? {}, ['for', 'max', 'most', 'data'])
  // Without a setting, 0.5 ignored this name.
  const data: unknown = options.results?.data
  if (typeof data !== 'boolean' && data !== undefined)
    throw invalidArgument('results.data', data, 'true or false')
  const keepFor = options.keepFor
  const results = withDefaults(
    { for: '1h', most: 1_000 },
    resolveAliases(options.results, { max: 'most' }) ?? {},
  )
  return {
    concurrency: concurrency === undefined ? undefined : wholeNumber('concurrency', concurrency, 1, most),
    rate: rateOf('rate', rate),
    perKey: perKey && {
      concurrency:
        perKey.concurrency === undefined
          ? undefined
          : wholeNumber('perKey.concurrency', perKey.concurrency, 1, most),
      rate: rateOf('perKey.rate', perKey.rate),
    },
    attempts: wholeNumber('attempts', attempts, 1, 1_000),
    backoff: backoffFrom(options.backoff, setting),
    results: {
      forMs:
        keepFor === undefined || options.results?.for !== undefined
          ? durationArgument('results.for', results.for)
          : durationArgument('keepFor', keepFor),
      most: wholeNumber(`results.${maxName(options.results)}`, results.most, 0, most),
      data,
    },
  }
}

/** Jobs and steps were released with a warning for unknown fields, where other blocks throw. */
export function backoffFrom(options: BackoffOption = {}, setting: Setting = {}): BackoffRange {
  checkOptionNames(options, ['first', 'max', 'most'])
  const { first, most } = withDefaults({ first: '1s', most: '1h' }, resolveAliases(options, { max: 'most' }))
  const minMs = durationArgument('backoff.first', first)
  return { minMs, maxMs: Math.max(minMs, durationArgument(`backoff.${maxName(options)}`, most)) }
}

/** Errors name the option as the caller spelled it. */
function maxName(options: { readonly most?: unknown } | undefined): string {
  return options?.most === undefined ? 'max' : 'most'
}

export function rateOf(field: string, rate: RateOption | undefined): Rate | undefined {
  if (rate === undefined) return undefined
  return {
    max: wholeNumber(`${field}.max`, rate.max, 1, most),
    perMs: Math.max(1, Math.ceil(durationArgument(`${field}.per`, rate.per))),
  }
}

export function hasLimits({ concurrency, rate, perKey }: QueueLimits = {}): boolean {
  return (concurrency ?? rate ?? perKey?.concurrency ?? perKey?.rate) !== undefined
}
