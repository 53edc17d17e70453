import type { RetryPolicy } from '../../core/retries/retry-policy.ts'
import type { JobHeader } from './job-record.ts'
import type { WorkerSettings } from './worker-settings.ts'

export interface JobRetryPolicy extends RetryPolicy {
  /** Neither the job nor its queue sets `attempts`. */
  readonly isDefault: boolean
}

/** A job's own options outrank its queue's. */
export function jobRetries({ stated, current }: WorkerSettings, header: JobHeader): JobRetryPolicy {
  const { attemptsMax = stated.attempts ?? header.queueAttempts, backoff = current.backoff } = header
  return { attempts: attemptsMax ?? current.attempts, backoff, isDefault: attemptsMax === undefined }
}
