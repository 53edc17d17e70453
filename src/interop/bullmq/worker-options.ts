import { warnOfNoEffect } from '../../core/contracts/known-options.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { checkedRate, type RateLimit } from './storage/queue-limits.ts'
import { badOption } from './errors.ts'
import type { BackoffStrategy } from './job-failure.ts'
import type { KeepJobs } from './job-options.ts'
import type { QueueBaseOptions } from './queue-base.ts'
import type { RepeatStrategy } from './repeat-times.ts'
import type { SandboxSettings } from './sandbox/sandbox-pool.ts'

export interface WorkerOptions extends QueueBaseOptions, SandboxSettings {
  /** The worker's name, shown in `job.processedBy` and `queue.getWorkers()`. */
  readonly name?: string
  /** The maximum number of jobs that this worker runs at once. Default 1. */
  readonly concurrency?: number
  /** Limits job starts to `max` per `duration` milliseconds, across all workers. */
  readonly limiter?: RateLimit
  /** Whether to start immediately. If false, call `run()`. Default true. */
  readonly autorun?: boolean
  /** Limits the completed jobs that are kept. Default: keep all. */
  readonly removeOnComplete?: KeepJobs
  /** Limits the failed jobs that are kept. Default: keep all. */
  readonly removeOnFail?: KeepJobs
  /**
   * Advanced settings. `backoffStrategy` computes the delay for custom backoff types, and `repeatStrategy`
   * computes when a job scheduler's next job runs.
   */
  readonly settings?: {
    /** Computes the delay for custom backoff types. */
    readonly backoffStrategy?: BackoffStrategy
    /** Computes when a job scheduler's next job runs. */
    readonly repeatStrategy?: RepeatStrategy
  }
  /** How many minutes `queue.getMetrics()` covers. */
  readonly metrics?: { readonly maxDataPoints?: number }
  /**
   * How long after a worker dies its jobs count as stalled and are recovered by other workers, in
   * milliseconds. Default 10,000.
   */
  readonly lockDuration?: number
  /**
   * Turns off the automatic renewal of job locks. A job then stalls after `lockDuration`, unless you call
   * `job.extendLock()`.
   */
  readonly skipLockRenewal?: boolean
  /** Leaves stalled jobs to other workers. */
  readonly skipStalledCheck?: boolean
  /** How often a job may stall before it fails. Default 1. */
  readonly maxStalledCount?: number
  /** How often a job may start before it fails. Default: no limit. */
  readonly maxStartedAttempts?: number
  /** How many seconds `getNextJob` waits. Default 5. */
  readonly drainDelay?: number
  /** Accepted for compatibility with BullMQ. It has no effect. */
  readonly stalledInterval?: number
  /** Accepted for compatibility with BullMQ. It has no effect. */
  readonly lockRenewTime?: number
  /** Accepted for compatibility with BullMQ. It has no effect. */
  readonly runRetryDelay?: number
  /** Accepted for compatibility with BullMQ. It has no effect. */
  readonly maximumRateLimitDelay?: number
}

const withoutEffect = ['stalledInterval', 'lockRenewTime', 'runRetryDelay', 'maximumRateLimitDelay'] as const

export const workerOptionNames = [
  ...['concurrency', 'limiter', 'autorun', 'removeOnComplete', 'removeOnFail', 'metrics', 'lockDuration'],
  ...['skipLockRenewal', 'skipStalledCheck', 'maxStalledCount', 'maxStartedAttempts', 'drainDelay'],
  ...withoutEffect,
  ...['useWorkerThreads', 'workerForkOptions', 'workerThreadsOptions'],
]

/** Separates the process's name from the worker's in the record that lists the worker. */
export const workerNameMark = ', worker '

export function checkedWorkerOptions(options: WorkerOptions): WorkerOptions {
  if (!options?.connection) throw badOption('connection', undefined, 'Worker requires a connection')
  const check = (field: keyof WorkerOptions, isAllowed: (value: number) => boolean, allowed: string) => {
    const value = options[field]
    if (value !== undefined && (typeof value !== 'number' || !isAllowed(value)))
      throw badOption(field, value, `${field} must be ${allowed}`)
  }
  for (const field of ['maxStalledCount', 'maxStartedAttempts'] as const)
    check(field, (value) => value >= 0, 'greater or equal than 0')
  for (const field of ['stalledInterval', 'drainDelay', 'lockDuration'] as const)
    check(field, (value) => value > 0, 'greater than 0')
  warnOfNoEffect(options, withoutEffect, 'in althing/bullmq')
  const limiter = options.limiter && checkedRate(options.limiter)
  return withDefaults({ concurrency: 1, autorun: true }, { ...options, limiter })
}

export function checkedConcurrency(concurrency: number): number {
  if (Number.isFinite(concurrency) && concurrency >= 1) return Math.ceil(concurrency)
  throw badOption('concurrency', concurrency, 'concurrency must be a finite number greater than 0')
}
