import { durationArgument } from '../contracts/duration-argument.ts'
import type { Duration } from '../base/duration.ts'
import { refusal, AlthingError, isAlthingError, withOutcome } from '../contracts/errors.ts'
import { WaitLimit } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'

export interface WaitOptions {
  /** How long to wait before failing with `timeout`. Default `'1m'`. */
  readonly waitTimeout?: Duration
  /** Cancels the wait. The call then rejects with `aborted`. */
  readonly signal?: AbortSignal
}

const waitDefaults = { waitTimeout: '1m' } as const

/** Creates the limit of a wait, which ends at its timeout, at its signal, or when its service closes. */
export function waitLimit(world: World, what: string, options: WaitOptions, closing: AbortSignal): WaitLimit {
  const timeoutMs = durationArgument('waitTimeout', options.waitTimeout ?? waitDefaults.waitTimeout)
  return new WaitLimit()
    .endWith(options.signal)
    .endWith(closing, (signal) => signal.reason)
    .endAfter(world, timeoutMs, () =>
      refusal('timeout', `${what} took longer than ${timeoutMs} ms`, { waitTimeoutMs: timeoutMs }),
    )
}

/** Applies a `timeout` to work that accepts only a signal. */
export function withTimeout<T>(
  world: World,
  { timeout, signal }: { readonly timeout?: Duration; readonly signal?: AbortSignal },
  work: (signal: AbortSignal | undefined) => Promise<T>,
): Promise<T> {
  if (timeout === undefined) return work(signal)
  const timeoutMs = durationArgument('timeout', timeout, 1)
  const timeoutError = new AlthingError('timeout', `the call took longer than ${timeoutMs} ms`)
  const limit = new WaitLimit()
    .endWith(signal, ({ reason }) => reason)
    .endAfter(world, timeoutMs, () => timeoutError)
  return (async () => await work(limit.signal))()
    .catch((error: unknown) => {
      const isLate = limit.signal.reason === timeoutError && isAlthingError(error, 'aborted')
      throw isLate ? withOutcome(timeoutError, error.outcome ?? 'unknown') : error
    })
    .finally(() => limit.dispose())
}
