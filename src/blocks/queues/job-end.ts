import { backoffMs } from '../../core/base/backoff.ts'
import type { Compare, Operation } from '../../core/contracts/store.ts'
import type { Random } from '../../core/contracts/world.ts'
import { isPresent } from '../../core/block/key-operations.ts'
import {
  type DeadHeader,
  type DoneHeader,
  encodeRecord,
  headerOf,
  type JobFailure,
  type JobHeader,
  type TriesRecord,
} from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'
import type { QueueSettings } from './queue-settings.ts'

export interface Ended {
  readonly id: string
  /** As it was added. */
  readonly record: Uint8Array
  /** This delivery included. */
  readonly attempts: number
  /** There is a record of its tries. */
  readonly isRetry: boolean
  readonly atMs: number
}

/** What else is known of a delivery that failed. */
export interface Failed extends Ended {
  /** Deliveries that ended with their worker, before this one. */
  readonly losses?: number
  /** In place of the queue's own pause. */
  readonly delayMs?: number | undefined
  /** It does not count as an attempt. */
  readonly isUncounted?: boolean | undefined
}

/** Another attempt could not help. */
const finalReasons = new Set<JobFailure['reason']>(['rejected', 'dependency', 'expired'])

/** A job that was cancelled, or has ended in another way, is not there any more. */
export function stillThere(keys: QueueKeys, id: string): Compare {
  return isPresent(keys.of('jobs', id))
}

/** Writes that end a job well. `result` is JSON, or empty. */
export function completion(
  keys: QueueKeys,
  { results }: QueueSettings,
  job: Ended & { readonly token: number },
  result: string,
): readonly Operation[] {
  const { id, record, isRetry, atMs, token } = job
  const { uniqueUntilMs = 0 } = headerOf<JobHeader>(record)
  const keptMs = results.most === 0 ? 0 : results.forMs
  const untilMs = Math.max(atMs + keptMs, uniqueUntilMs)
  const done: DoneHeader = {
    status: 'completed',
    atMs,
    untilMs,
    uniqueUntilMs: uniqueUntilMs || undefined,
    token,
  }
  return [
    ...removal(keys, id, isRetry),
    ...(untilMs <= atMs ? [] : [put(keys.of('done', id), encodeRecord(done, result))]),
  ]
}

/** Writes that end a job without a result. */
export function completionOfCancel(
  keys: QueueKeys,
  { results }: QueueSettings,
  id: string,
  { uniqueUntilMs = 0 }: JobHeader,
  atMs: number,
): readonly Operation[] {
  const untilMs = Math.max(atMs + results.forMs, uniqueUntilMs)
  const done: DoneHeader = {
    status: 'cancelled',
    atMs,
    untilMs,
    uniqueUntilMs: uniqueUntilMs || undefined,
  }
  return [...removal(keys, id, true), put(keys.of('done', id), encodeRecord(done))]
}

/** Writes that have it delivered again later, or that put it with the dead: when it has had its attempts, or when another one could not help. */
export function failure(
  keys: QueueKeys,
  settings: QueueSettings,
  job: Failed,
  failed: JobFailure,
  random: Random,
): readonly Operation[] {
  const { id, record, isRetry, atMs, losses = 0 } = job
  const {
    attemptsMax = settings.attempts,
    backoff = settings.backoff,
    lossesMax = 0,
  } = headerOf<JobHeader>(record)
  const isLoss = failed.reason === 'worker-lost'
  const isUncounted = job.isUncounted === true || (isLoss && losses < lossesMax)
  const attempts = isUncounted ? job.attempts - 1 : job.attempts
  if (finalReasons.has(failed.reason) || attempts >= attemptsMax) {
    const dead: DeadHeader = { ...failed, atMs, attempts }
    return [...removal(keys, id, isRetry), put(keys.of('dead', id), encodeRecord(dead, record))]
  }
  const delayMs = job.delayMs ?? Math.ceil(backoffMs(random, backoff, Math.max(0, attempts - 1)))
  const tries: TriesRecord = {
    attempts,
    notBeforeMs: atMs + delayMs,
    delayMs,
    losses: isLoss ? losses + 1 : losses || undefined,
    last: failed,
  }
  return [put(keys.of('tries', id), encodeRecord(tries))]
}

function removal(keys: QueueKeys, id: string, isRetry: boolean): readonly Operation[] {
  const job: Operation = { op: 'delete', key: keys.of('jobs', id) }
  return isRetry ? [job, { op: 'delete', key: keys.of('tries', id) }] : [job]
}

function put(key: string, value: Uint8Array): Operation {
  return { op: 'put', key, value }
}
