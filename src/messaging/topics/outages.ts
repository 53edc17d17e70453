import { type ErrorCode, isAlthingError } from '../../contracts/errors.ts'
import { retry } from '../../contracts/waiting.ts'
import type { World } from '../../contracts/world.ts'

export const outagePauses = { minMs: 50, maxMs: 2_000 }

const passing: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'no-space',
  'session-expired',
  'node-failed',
  'disk-failed',
  'not-member',
  'internal',
])

/** The engine is away or unwell, and the same call may succeed later. */
export function isOutage(error: unknown): boolean {
  return isAlthingError(error) && (error.retryable || passing.has(error.code))
}

/** Repeats a call through outages, until the signal fires or the time is up. The call must be safe to apply twice. */
export function throughOutages<T>(
  world: World,
  signal: AbortSignal | undefined,
  call: () => Promise<T>,
  timeoutMs = Infinity,
): Promise<T> {
  return retry(world, call, { timeoutMs, backoff: outagePauses, mayRepeat: isOutage, signal })
}
