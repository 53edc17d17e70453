import { RetryGate } from '../admission/retry-gate.ts'
import { reportFailure } from '../contracts/background-failure.ts'
import { isAlthingError } from '../contracts/errors.ts'
import { isStoreFull } from '../contracts/store-reserve.ts'
import { retry } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'

const backoff = { minMs: 50, maxMs: 1_000 }

/** Retries a write while the store is full, until the signal fires. Use it to record work that must not run again. */
export function untilRoom<T>(world: World, signal: AbortSignal, write: () => Promise<T>): Promise<T> {
  return repeat(world, signal, write, isStoreFull)
}

/** Retries a store call through outages and a full store, until the signal fires. The call must be idempotent. */
export function insist<T>(world: World, signal: AbortSignal, call: () => Promise<T>): Promise<T> {
  const mayRepeat = (error: unknown): boolean =>
    isAlthingError(error) &&
    error.code !== 'closed' &&
    (error.retryable ||
      error.outcome === 'unknown' ||
      error.code === 'no-space' ||
      error.code === 'session-expired')
  return repeat(world, signal, call, mayRepeat)
}

function repeat<T>(
  world: World,
  signal: AbortSignal,
  call: () => Promise<T>,
  isTransient: (error: unknown) => boolean,
): Promise<T> {
  let hasFailed = false
  const mayRepeat = (error: unknown): boolean => {
    if (!isTransient(error)) return false
    hasFailed = true
    reportFailure(world, 'a call to the store failed; retrying', error)
    return true
  }
  const attempt = (): Promise<T> => (hasFailed ? RetryGate.of(world).repeat(call, signal) : call())
  return retry(world, attempt, { timeoutMs: Infinity, backoff, mayRepeat, signal })
}
