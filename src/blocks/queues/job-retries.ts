import type { StoredJob } from '../../core/contracts/job-store.ts'
import type { RetryPolicy } from '../../core/retries/retry-policy.ts'
import { headerIn } from './job-record.ts'
import type { QueueSettings, QueueSettingsOptions } from './queue-settings.ts'

export interface JobRetryPolicy extends RetryPolicy {
  /** Neither the job nor its queue sets `attempts`. */
  readonly isDefault: boolean
}

export type JobRetries = (job: StoredJob) => JobRetryPolicy

/** A job's own options outrank its queue's. */
export function jobRetries(given: QueueSettingsOptions, settings: QueueSettings): JobRetries {
  return (job) => {
    const { attemptsMax = given.attempts, backoff = settings.backoff } = headerIn(job.body)
    return { attempts: attemptsMax ?? settings.attempts, backoff, isDefault: attemptsMax === undefined }
  }
}
