// BullMQ's job options, and their checks. The error messages are BullMQ's own.
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { keySegment } from '../../core/block/names.ts'
import { badOption, lacking } from './errors.ts'
import type { RepeatOptions } from './repeat-times.ts'
import { warnOfUnknownOption } from './unknown-options.ts'

export interface BackoffOptions {
  /** `fixed`, `exponential`, or one that `settings.backoffStrategy` of the worker knows. */
  readonly type: 'fixed' | 'exponential' | (string & {})
  /** The base delay between attempts, in milliseconds. Default 0. */
  readonly delay?: number
  /** The part of the delay that is random, from 0 to 1. */
  readonly jitter?: number
}

export interface KeepJobs {
  /** The maximum age of the jobs to keep, in seconds. */
  readonly age?: number
  /** The maximum number of jobs to keep. */
  readonly count?: number
  /** The maximum number of expired jobs removed each time a job finishes. Default 1,000. */
  readonly limit?: number
}

export interface DefaultJobOptions {
  /** The job's creation time, in milliseconds since the Unix epoch. `delay` counts from it. Default: now. */
  readonly timestamp?: number
  /** Lower numbers run first. Jobs with 0, the default, run before all prioritized jobs. */
  readonly priority?: number
  /** How long to wait before the job may start, in milliseconds. Default 0. */
  readonly delay?: number
  /** The maximum number of attempts. By default a job is not retried. */
  readonly attempts?: number
  /** The delay between attempts: milliseconds, or a strategy. Default: no delay. */
  readonly backoff?: number | BackoffOptions
  /** Removes the job when it completes (`true`), or limits how many completed jobs are kept. Default: keep all. */
  readonly removeOnComplete?: boolean | number | KeepJobs
  /** Removes the job when it fails (`true`), or limits how many failed jobs are kept. Default: keep all. */
  readonly removeOnFail?: boolean | number | KeepJobs
  /** The maximum number of log lines to keep. */
  readonly keepLogs?: number
  /** The maximum size of the job's data as JSON, in bytes. */
  readonly sizeLimit?: number
  /** The job goes to the front of the queue. */
  readonly lifo?: boolean
  /** How many failures `stacktrace` keeps. */
  readonly stackTraceLimit?: number
}

export interface DeduplicationOptions {
  /** The deduplication id. Jobs that share it count as duplicates. */
  readonly id: string
  /** How long duplicates are ignored, in milliseconds. Default: until the job has finished. */
  readonly ttl?: number
  /** Each duplicate restarts the `ttl`. */
  readonly extend?: boolean
  /** A duplicate replaces the job while that is delayed. */
  readonly replace?: boolean
  /** If duplicates arrive while the job is active, runs the latest one after it finishes. */
  readonly keepLastIfActive?: boolean
}

export interface JobsOptions extends DefaultJobOptions {
  /** Ignores further jobs with the same deduplication id, until this job finishes or its `ttl` expires. */
  readonly deduplication?: DeduplicationOptions
  /** A custom job id. Nothing is added if a job with this id exists. */
  readonly jobId?: string
  /** Fails the parent if this child fails. */
  readonly failParentOnFailure?: boolean
  /** Lets the parent continue if this child fails. */
  readonly ignoreDependencyOnFailure?: boolean
  /** Removes this child from its parent's dependencies if it fails. */
  readonly removeDependencyOnFailure?: boolean
  /** Starts the parent as soon as this child fails. */
  readonly continueParentOnFailure?: boolean
  /** The parent job. `queue` is a qualified name, such as `bull:paint`. */
  readonly parent?: { readonly id: string; readonly queue: string } | undefined
  /**
   * Trace propagation: `metadata` is a serialized trace context, and `omitContext` keeps the current context
   * from being attached to the job.
   */
  readonly telemetry?: { readonly metadata?: string | undefined; readonly omitContext?: boolean }
  /** The repeat options of the job scheduler that created this job. The scheduler sets them. */
  readonly repeat?: RepeatOptions
  /** The time for which a job scheduler planned this job, in Unix milliseconds. The scheduler sets it. */
  readonly prevMillis?: number
}

/** The options for what a child's failure does to its parent, each with its short name in `job.parent`. */
export const failurePolicies = [
  ['removeDependencyOnFailure', 'rdof'],
  ['failParentOnFailure', 'fpof'],
  ['continueParentOnFailure', 'cpof'],
  ['ignoreDependencyOnFailure', 'idof'],
] as const

const optionNames = [
  ...['timestamp', 'priority', 'delay', 'attempts', 'backoff', 'removeOnComplete', 'removeOnFail', 'lifo'],
  ...['keepLogs', 'sizeLimit', 'stackTraceLimit', 'jobId', 'deduplication', 'parent', 'telemetry'],
  ...['repeat', 'prevMillis', ...failurePolicies.map(([name]) => name)],
]

export const PRIORITY_LIMIT = 2 ** 21 - 1

export function checkJobOptions(options: JobsOptions & { readonly debounce?: unknown }): void {
  const { jobId, priority, attempts, deduplication, repeat, debounce, parent } = options
  const debounceMessage = 'Debounce option has been removed. Use deduplication option instead'
  if (debounce !== undefined) throw badOption('debounce', debounce, debounceMessage)
  // Only a scheduler may set `repeat`, and it always adds a count.
  if (repeat !== undefined && repeat.count === undefined)
    throw lacking('the option repeat of a job', 'use queue.upsertJobScheduler()')
  warnOfUnknownOption(options, optionNames)
  wholeNumber('attempts', attempts ?? 0, 0)
  checkPriority(priority ?? 0)
  if (jobId) checkJobId(String(jobId as string | number))
  if (Number(options.delay) === Infinity) throw invalidArgument('delay', options.delay, 'a finite number')
  if (options.timestamp) checkMs('timestamp', options.timestamp)
  if (parent && !(parent.id && parent.queue))
    throw invalidArgument('parent', parent, 'the id of a job and the qualified name of its queue')
  if (deduplication) {
    if (!deduplication.id)
      throw badOption('deduplication.id', deduplication.id, 'Deduplication id must be provided')
    if (parent) throw badOption('parent', parent, 'Deduplication and parent options cannot be used together')
    keySegment('deduplication.id', deduplication.id)
  }
  const { jitter = 0 } = backoffOf(options) ?? {}
  if (!(jitter >= 0 && jitter <= 1))
    throw badOption('backoff.jitter', jitter, 'Jitter should be between 0 and 1')
}

export function checkPriority(priority: number): void {
  if (!(priority >= 0 && priority <= PRIORITY_LIMIT))
    throw badOption('priority', priority, `Priority should be between 0 and ${PRIORITY_LIMIT}`)
  if (!Number.isInteger(priority)) throw badOption('priority', priority, 'Priority should not be float')
}

/** Checks a time, and rounds it up to whole milliseconds. */
export function checkMs(field: string, ms: number): number {
  if (!Number.isFinite(ms)) throw invalidArgument(field, ms, 'a time in milliseconds')
  return Math.max(0, Math.ceil(ms))
}

function checkJobId(id: string): void {
  if (/^0(:|$)/.test(id)) throw badOption('jobId', id, "JobId cannot be '0' or start with '0:'")
  if (/^[1-9]\d*$/.test(id)) throw badOption('jobId', id, 'Custom Id cannot be integers')
  // BullMQ allows exactly two colons, as in a scheduler's `repeat:ID:TIME`.
  if (!/^[^:]*(:[^:]*:[^:]*)?$/.test(id)) throw badOption('jobId', id, 'Custom Id cannot contain :')
  keySegment('jobId', id)
}

export function backoffOf({ backoff }: JobsOptions): BackoffOptions | undefined {
  return typeof backoff === 'number' ? { type: 'fixed', delay: backoff } : backoff
}

/** Converts `removeOnComplete` or `removeOnFail` to the limits on the finished jobs that are kept. */
export function keptBy(option: JobsOptions['removeOnComplete']): KeepJobs {
  if (typeof option === 'number') return option < 0 ? {} : { count: option }
  return option === true ? { count: 0 } : option || {}
}
