import { InvariantViolation } from '../../../testing/invariants/violation.ts'

export interface LimitBounds {
  readonly calls: number
  readonly everyMs: number
  /** The allowed excess over the limit, in milliseconds of its refill. */
  readonly overshootMs: number
  /** The fraction by which clocks may run fast or slow. */
  readonly drift: number
}

/** Checks that no interval admitted more than a full bucket, its refill and the overshoot. `timesMs` is sorted. */
export function checkLimitOvershoot(
  name: string,
  timesMs: readonly number[],
  { calls, everyMs, overshootMs, drift }: LimitBounds,
  costs?: readonly number[],
): InvariantViolation | undefined {
  const perMs = (calls / everyMs) * (1 + drift)
  const full = calls + overshootMs * perMs * (1 + drift)
  let left = full
  let lastMs = timesMs[0] ?? 0
  for (const [index, atMs] of timesMs.entries()) {
    left = Math.min(full, left + (atMs - lastMs) * perMs) - (costs?.[index] ?? 1)
    lastMs = atMs
    if (left < -1e-6) {
      const what = `${name}: at ${atMs} ms more calls were admitted than the limit of ${calls} in ${everyMs} ms plus the allowed overshoot`
      return new InvariantViolation('limit-overshoot', what)
    }
  }
  return undefined
}
