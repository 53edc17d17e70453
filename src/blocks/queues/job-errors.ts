import { durationArgument } from '../../core/contracts/duration-argument.ts'
import type { Duration } from '../../core/base/duration.ts'
import { errorText, stackOf } from '../../core/base/error-text.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { JobFailure } from './job-record.ts'

/** What is asked for by an error that a handler throws. */
interface Wish {
  readonly reason?: JobFailure['reason']
  readonly delayMs?: number | undefined
  readonly isUncounted?: boolean
}

const wishes = new WeakMap<object, Wish>()

/** Has the job put with the dead at once: another attempt could not help. Throw what it returns. */
export function reject(reason: string | Error): Error {
  return withWish(reason, { reason: 'rejected' })
}

/** Has the job done again after so long; by default after the queue's own pause. Throw what it returns. With `counts: false` it is no attempt. */
export function retryAfter(
  delay: Duration | undefined,
  reason: string | Error,
  { counts = true }: { readonly counts?: boolean | undefined } = {},
): Error {
  return withWish(reason, {
    delayMs: delay === undefined ? undefined : durationArgument('delay', delay),
    isUncounted: !counts,
  })
}

/** Its time to live was over before it began. */
export function expired(ttlMs: number): Error {
  return withWish(`it was not begun within its ttl of ${ttlMs} ms`, { reason: 'expired' })
}

export function wishOf(error: unknown): Wish {
  return wishes.get(error as object) ?? {}
}

export function failureFrom(error: unknown, worker: string, world: World): JobFailure {
  const { reason = isAlthingError(error, 'timeout') ? 'timeout' : 'failed' } = wishOf(error)
  return {
    reason,
    message: errorText(error).slice(0, 2_000),
    stack: stackOf(error, world),
    worker,
  }
}

function withWish(reason: string | Error, wished: Wish): Error {
  const error = typeof reason === 'string' ? new Error(reason) : reason
  wishes.set(error, wished)
  return error
}
