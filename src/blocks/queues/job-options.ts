import { warnOfNoEffect } from '../../core/contracts/known-options.ts'
import type { Duration } from '../../core/base/duration.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { WriteOptions } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { checkedName, keySegment } from '../../core/block/names.ts'
import { currentScope } from '../../core/block/call-scope.ts'
import {
  currentTraceparent,
  messageHeader,
  type MessageOptions,
  sendOptionNames,
} from '../../core/messages/message.ts'
import { startTimeOf } from '../../core/messages/start-time.ts'
import type { BackoffOption } from '../../core/retries/retry-policy.ts'
import type { JobHeader } from './job-record.ts'
import { backoffFrom } from './queue-settings.ts'

/** Options for adding a job. */
export interface JobOptions extends MessageOptions, Omit<WriteOptions, 'timeout'> {
  /**
   * A unique id for deduplication. Jobs with the same id are ignored until this one has ended, and for at
   * least ten minutes after it was added. The id of a cancelled or dead job is free at once. Default: a generated id.
   */
  readonly id?: string
  /** Groups jobs, for example by customer. Keys take turns, and `perKey: { concurrency: 1 }` runs each key's jobs in order. */
  readonly key?: string
  /** How long to wait before the job may start. Default: no delay. */
  readonly delay?: Duration
  /** The earliest time at which the job may start. */
  readonly at?: Date
  /**
   * Jobs of the same queue that must finish first. If one fails, this job fails too, unless `afterAny` is
   * set. Without `afterAny`, a job that the queue has no record of is refused with `not-found`.
   */
  readonly after?: readonly (string | { readonly id: string })[]
  /** Runs the job even if a job in `after` fails. Default false. */
  readonly afterAny?: boolean
  /** The name of the hook that is called at each ending of this job. See `Queue.onEnd`. Default: none. */
  readonly onEnd?: string | undefined
  /** The maximum number of attempts before the job goes to the dead-letter queue. Default: the queue's setting. */
  readonly attempts?: number
  /** The delays between attempts. Default: the queue's setting. */
  readonly backoff?: BackoffOption
  /** How many attempts may be lost to worker crashes without counting towards `attempts`. Default 0. */
  readonly maxLosses?: number
}

export const jobOptionNames = [
  ...['id', 'key', 'delay', 'at', 'after', 'afterAny', 'onEnd', 'attempts', 'backoff', 'maxLosses', 'fence'],
  ...sendOptionNames,
]

const uniqueForMs = 600_000

/** Checks a job's options, and builds its header from them. Throws `invalid-argument`. */
export function headerFrom(options: JobOptions, atMs: number): JobHeader {
  // The fast path: most jobs have no options.
  if (Object.keys(options).length === 0 && currentScope() === undefined)
    return { atMs, traceparent: currentTraceparent() }
  // If this option were ignored, the caller would believe that the job commits with the transaction.
  if (Reflect.get(options, 'transaction') !== undefined) {
    const message = 'the transaction option is allowed only in add(), and in the second argument of addMany()'
    throw refusal('invalid-argument', message, { field: 'transaction' })
  }
  const { id, key, after, afterAny, attempts, backoff, maxLosses } = options
  const { notBeforeMs, delayMs } = startTimeOf(options, atMs)
  if (after !== undefined && !Array.isArray(after as unknown))
    throw invalidArgument('after', after, 'a list of jobs or ids')
  if (afterAny && after === undefined) warnOfNoEffect(options, ['afterAny'], 'on a job without after')
  return {
    ...messageHeader(options, atMs),
    key: key === undefined ? undefined : checkedName('key', key),
    notBeforeMs,
    delayMs,
    after: after?.map((each) => keySegment('after', typeof each === 'string' ? each : each?.id)),
    afterAny,
    attemptsMax: attempts === undefined ? undefined : wholeNumber('attempts', attempts, 1, 1_000),
    uniqueUntilMs: id === undefined ? undefined : atMs + uniqueForMs,
    backoff: backoff === undefined ? undefined : backoffFrom(backoff),
    lossesMax: maxLosses === undefined ? undefined : wholeNumber('maxLosses', maxLosses, 0, 1_000),
  }
}
