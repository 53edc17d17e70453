import { RetryGate } from '../../core/admission/retry-gate.ts'
import { backoffMs } from '../../core/base/backoff.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { type ErrorCode, isAlthingError } from '../../core/contracts/errors.ts'
import { keepingAlive, pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'

export const outagePauses = { minMs: 50, maxMs: 2_000 }

const transientCodes: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'no-space',
  'session-expired',
  'node-failed',
  'disk-failed',
  'not-member',
  'internal',
])

/** Whether the engine is unreachable or unhealthy, so that the same call may succeed later. */
export function isOutage(error: unknown): boolean {
  return isAlthingError(error) && (error.retryable || transientCodes.has(error.code))
}

/** Retries a call through outages, until the signal fires or the time is up. The call must be idempotent. */
export async function throughOutages<T>(
  world: World,
  signal: AbortSignal,
  call: () => Promise<T>,
  timeoutMs = Infinity,
): Promise<T> {
  const endMs = world.clock.monotonicMs() + timeoutMs
  for (let failures = 0; ; failures++) {
    try {
      return await (failures === 0 ? call() : keepingAlive(world, RetryGate.of(world).repeat(call, signal)))
    } catch (error) {
      if (signal.aborted || !isOutage(error) || world.clock.monotonicMs() > endMs) throw error
      reportFailure(world, 'a call to a topic failed; retrying', error)
      // Unlike `retry`, this keeps the process alive: with all connections broken, nothing else would.
      await pause(world, backoffMs(world.random, outagePauses, failures), signal, true)
    }
  }
}
