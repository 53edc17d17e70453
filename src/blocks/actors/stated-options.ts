// The options of an actor type that its processes share. An option that one host sets ("states") applies to all of
// them, for as long as that host runs.
import type { BackoffRange } from '../../core/base/backoff.ts'
import type { SaferValues } from '../../core/block/stated-options.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { backoffRange } from '../../core/retries/retry-policy.ts'
import type { ActorsOptions } from './actor-types.ts'

/** The options that a definition has set. Durations are in milliseconds. */
export interface StatedOptions {
  readonly timeout?: number | undefined
  readonly keepKeysFor?: number | undefined
  readonly attempts?: number | undefined
  readonly backoff?: BackoffRange | undefined
}

/** The values that apply where no process states one. */
export const actorDefaults = { attempts: 10, backoff: '1s', keepKeysFor: '1d', callMs: 15_000 } as const
export const defaultBackoff = { minMs: durationArgument('backoff', actorDefaults.backoff), maxMs: 300_000 }
export const defaultKeepKeysMs = durationArgument('keepKeysFor', actorDefaults.keepKeysFor)

/** While hosts disagree, the safer value wins: nothing is stopped or repeated unless all of them would do so. */
export const saferOptions: SaferValues<StatedOptions> = {
  timeout: Math.max,
  keepKeysFor: Math.max,
  attempts: Math.min,
}

/** Validates the options. Throws `invalid-argument`. */
export function statedOptions(
  options: Pick<ActorsOptions<object, unknown, never>, keyof StatedOptions>,
): StatedOptions {
  const { timeout } = options
  const keepKeysFor = options.keepKeysFor ?? undefined
  const attempts = options.attempts ?? undefined
  const backoff = options.backoff ?? undefined
  const timeoutMs = timeout === undefined ? undefined : durationArgument('timeout', timeout, 1)
  if (timeoutMs !== undefined && timeoutMs > 86_400_000)
    throw invalidArgument('timeout', timeout, 'at most 1d')
  const range =
    backoff === undefined || typeof backoff === 'object'
      ? backoff
      : { first: durationArgument('backoff', backoff, 1) }
  return {
    timeout: timeoutMs,
    keepKeysFor: keepKeysFor === undefined ? undefined : durationArgument('keepKeysFor', keepKeysFor, 1),
    attempts: attempts === undefined ? undefined : wholeNumber('attempts', attempts, 1, 1_000_000),
    backoff: range === undefined ? undefined : backoffRange(range, defaultBackoff, 'backoff'),
  }
}
