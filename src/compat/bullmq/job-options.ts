import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { keySegment } from '../../core/block/names.ts'
import type { JobOptions } from '../../blocks/queues/job-options.ts'
import { lacking, refuseUnknown } from './lacking.ts'

export interface BackoffOptions {
  /** `fixed`, `exponential`, or one that `settings.backoffStrategy` of the worker knows. */
  readonly type: 'fixed' | 'exponential' | (string & {})
  /** In milliseconds. */
  readonly delay?: number
  /** The part of the delay that is random, from 0 to 1. */
  readonly jitter?: number
}

export interface KeepJobs {
  /** In seconds. */
  readonly age?: number
  readonly count?: number
}

export interface DefaultJobOptions {
  readonly timestamp?: number
  /** Lower comes first, but 0, the default, before all others. */
  readonly priority?: number
  /** In milliseconds. */
  readonly delay?: number
  readonly attempts?: number
  readonly backoff?: number | BackoffOptions
  readonly removeOnComplete?: boolean | number | KeepJobs
  readonly removeOnFail?: boolean | number | KeepJobs
  readonly keepLogs?: number
  readonly sizeLimit?: number
}

export interface DeduplicationOptions {
  readonly id: string
  /** For so many milliseconds. Default: until the job has ended. */
  readonly ttl?: number
}

export interface JobsOptions extends DefaultJobOptions {
  /** No other job of this id is added meanwhile. */
  readonly deduplication?: DeduplicationOptions
  readonly jobId?: string
  /** Of a child: its parent fails with it. */
  readonly failParentOnFailure?: boolean
  /** Of a child: its parent goes on without it. */
  readonly ignoreDependencyOnFailure?: boolean
  readonly removeDependencyOnFailure?: boolean
}

const known = [
  ...[
    'timestamp',
    'priority',
    'delay',
    'attempts',
    'backoff',
    'removeOnComplete',
    'removeOnFail',
    'keepLogs',
  ],
  ...[
    'sizeLimit',
    'jobId',
    'deduplication',
    'failParentOnFailure',
    'ignoreDependencyOnFailure',
    'removeDependencyOnFailure',
  ],
]

/** As BullMQ allows them. */
const priorityMax = 2 ** 21 - 1

/** Throws for what is not supported, and for what BullMQ refuses too. */
export function checkJobOptions(
  options: JobsOptions & { readonly lifo?: boolean; readonly repeat?: unknown },
) {
  const { lifo, repeat, ...rest } = options
  if (lifo === true) throw lacking('the option lifo of a job', 'a priority has it done earlier')
  if (repeat !== undefined) throw lacking('the option repeat of a job', 'use queue.upsertJobScheduler()')
  refuseUnknown('a job', rest, known)
  const { jobId, priority = 0, attempts = 0, backoff, deduplication } = rest
  wholeNumber('attempts', attempts, 0, Number.MAX_SAFE_INTEGER)
  if (deduplication !== undefined) {
    refuseUnknown('deduplication', deduplication, ['id', 'ttl'])
    keySegment('deduplication.id', deduplication.id)
  }
  wholeNumber('priority', priority, 0, priorityMax)
  if (jobId !== undefined && (/^\d+$/.test(jobId) || jobId.includes(':')))
    throw invalidArgument('jobId', jobId, "a text without ':' that is not a whole number")
  if (typeof backoff === 'object' && !((backoff.jitter ?? 0) >= 0 && (backoff.jitter ?? 0) <= 1))
    throw invalidArgument('backoff.jitter', backoff.jitter, 'a number from 0 to 1')
}

/** What Althing's queue goes by. */
export function coreOptions(options: JobsOptions): JobOptions {
  const { priority = 0, delay = 0 } = options
  const backoff = backoffOf(options)
  const pauseMs = Math.max(0, backoff?.delay ?? 0)
  return {
    ...(priority === 0 ? {} : { priority: -priority }),
    ...(delay > 0 ? { delay } : {}),
    // A job whose worker dies is done again, once, as with BullMQ.
    lossesMax: 1,
    backoff: {
      first: pauseMs,
      most: backoff?.type === 'exponential' ? Math.max(pauseMs, 3_600_000) : pauseMs,
    },
  }
}

export function backoffOf({ backoff }: JobsOptions): BackoffOptions | undefined {
  return typeof backoff === 'number' ? { type: 'fixed', delay: backoff } : backoff
}

/** Which ended jobs stay. */
export interface Kept {
  readonly count: number
  readonly ageMs: number
}

export function keptBy(option: boolean | number | KeepJobs | undefined): Kept {
  if (typeof option === 'object') {
    const { age = Infinity, count = Infinity } = option
    return { count, ageMs: age * 1_000 }
  }
  return { count: typeof option === 'number' ? option : option === true ? 0 : Infinity, ageMs: Infinity }
}
