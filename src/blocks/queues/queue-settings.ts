import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { warnOfUnknownOptions } from '../../core/contracts/known-options.ts'
import type { BackoffRange } from '../../core/base/backoff.ts'
import type { Duration } from '../../core/base/duration.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { QueueLimits, Rate } from '../../core/contracts/job-store.ts'

export interface RateOption {
  readonly max: number
  readonly per: Duration
}

export interface BackoffOption {
  readonly first?: Duration
  readonly most?: Duration
}

/** What holds for a queue, whichever process works on it. The worker that started last has set it. */
export interface QueueSettingsOptions {
  /** Jobs at work at a time, over all workers. Default: no limit. */
  readonly concurrency?: number
  /** At most `max` jobs started in any stretch of `per`. Default: no limit. */
  readonly rate?: RateOption
  /** Of the jobs that share a `key`. With `concurrency: 1` they run in their order. */
  readonly perKey?: { readonly concurrency?: number; readonly rate?: RateOption }
  /** Deliveries of a job before it is dead: default 3. */
  readonly attempts?: number
  /** Pauses between deliveries: they double from `first` to `most`, and vary by up to a half. Default 1s to 1h. */
  readonly backoff?: BackoffOption
  /** How ended jobs are remembered. Default: for an hour, the newest 1,000. */
  readonly results?: { readonly for?: Duration; readonly most?: number }
}

export interface QueueSettings extends QueueLimits {
  readonly attempts: number
  readonly backoff: BackoffRange
  readonly results: { readonly forMs: number; readonly most: number }
}

const most = 1_000_000

/** Checked, with the defaults. Throws `invalid-argument`. */
export function queueSettings(options: QueueSettingsOptions = {}): QueueSettings {
  const { concurrency, rate, perKey, attempts } = withDefaults({ attempts: 3 }, options)
  warnOfUnknownOptions(perKey ?? {}, ['concurrency', 'rate'])
  warnOfUnknownOptions(options.results ?? {}, ['for', 'most'])
  const results = withDefaults({ for: '1h', most: 1_000 }, options.results ?? {})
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
    backoff: backoffFrom(options.backoff),
    results: {
      forMs: durationArgument('results.for', results.for),
      most: wholeNumber('results.most', results.most, 0, most),
    },
  }
}

export function backoffFrom(options: BackoffOption = {}): BackoffRange {
  warnOfUnknownOptions(options, ['first', 'most'])
  const { first, most } = withDefaults({ first: '1s', most: '1h' }, options)
  const minMs = durationArgument('backoff.first', first)
  return { minMs, maxMs: Math.max(minMs, durationArgument('backoff.most', most)) }
}

function rateOf(field: string, rate: RateOption | undefined): Rate | undefined {
  if (rate === undefined) return undefined
  return {
    max: wholeNumber(`${field}.max`, rate.max, 1, most),
    perMs: Math.max(1, Math.ceil(durationArgument(`${field}.per`, rate.per))),
  }
}
