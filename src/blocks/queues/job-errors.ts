import { errorText, stackOf } from '../../core/base/error-text.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { withRetryHint } from '../../core/retries/retry-errors.ts'
import type { JobFailure } from './job-record.ts'
import { retryHintFor } from '../../core/retries/judge-failure.ts'
import { storedError } from '../../core/retries/stored-error.ts'

export { reject, retryAfter, retryHintOf } from '../../core/retries/retry-errors.ts'

const maxMessageChars = 2_000
export const workerLost = { reason: 'worker-lost', message: 'its worker stopped or lost its lease' } as const

/** The error of a job that did not start within its `ttl`. */
export function expired(ttlMs: number): Error {
  return withRetryHint(`the job did not start within its ttl of ${ttlMs} ms`, { reason: 'expired' })
}

/** Turns a handler's error into the failure that is stored with its job. */
export function failureFrom(error: unknown, worker: string, world: World): JobFailure {
  const { reason = isAlthingError(error, 'timeout') ? 'timeout' : 'failed' } = retryHintFor(error)
  const message = errorText(error).slice(0, maxMessageChars)
  return { reason, message, stack: stackOf(error, world), worker, cause: storedError(error) }
}
