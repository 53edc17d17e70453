import { deleteKey, putJson } from '../../core/block/key-operations.ts'
import type { JobChange, StoredJob } from '../../core/contracts/job-store.ts'
import { limitsOf, type Operation } from '../../core/contracts/store.ts'
import { resultJson, valueDialects } from '../../core/contracts/values.ts'
import { maxPriority } from '../../core/messages/message.ts'
import { reject, type RetryHint } from '../../core/retries/retry-errors.ts'
import { decideRetry, type RetryPolicy } from '../../core/retries/retry-policy.ts'
import { noticeWrites } from './endings.ts'
import { jobOutcome, ownedJob } from './job-endings.ts'
import {
  assertFits,
  dataTextIn,
  headerIn,
  jobBody,
  type JobFailure,
  noteOf,
  noteText,
  attemptsOf,
} from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'
import type { JobUpdate, QueueLink } from './queue-link.ts'
import type { QueueSettings } from './queue-settings.ts'

/** The event of a completion carries the result, which may be trimmed before it is read. This stands in for a large one. */
export const resultInNote = '?'
const maxEventChars = 4_096
const maxKeptChars = 16_384

export function hasEnded({ state }: Pick<StoredJob, 'state'>): boolean {
  return state === 'completed' || state === 'cancelled' || state === 'dead'
}

/** Whether a new job may take this one's id. */
export function isReplaceable(job: StoredJob, nowMs: number): boolean {
  return job.state === 'dead' || (hasEnded(job) && job.uniqueUntilMs <= nowMs)
}

/** A result that cannot be kept ends the job with the dead: another attempt could not help. */
export function resultText(result: unknown, { store }: QueueLink): string {
  if (result === undefined) return ''
  try {
    const text = resultJson('result', result, valueDialects.internal)
    assertFits('result', Buffer.byteLength(text), limitsOf(store.capabilities))
    return text
  } catch (error) {
    throw reject(error as Error)
  }
}

export function resultEvent(result: string): string | undefined {
  return result.length > maxEventChars ? resultInNote : result || undefined
}

/** `result` is JSON, or empty. */
export function completion(
  link: QueueLink,
  job: StoredJob,
  { results }: QueueSettings,
  result: string,
): JobUpdate {
  const { id, delivery: ifDelivery, version: ifVersion } = job
  const event = resultEvent(result)
  const hasResults = results.most > 0 && results.forMs > 0
  const isKept = hasResults || job.uniqueUntilMs > job.atMs || ownedJob(link.keys, job) !== undefined
  const keepsData = hasResults && results.data !== false
  const change: JobChange = isKept
    ? {
        id,
        ifDelivery,
        ifVersion,
        event,
        state: 'completed',
        body: keepsData ? keptBody(link, job) : '',
        attempts: keepsData && job.attempts > 1 ? countedIfFewer(job) : undefined,
        note: result && `{"result":${result}}`,
      }
    : { id, ifDelivery, ifVersion, event, state: 'removed' }
  return ending(link, job, change, result)
}

/** The body of a completed job, or `undefined` to leave it as it is. */
function keptBody({ keys }: QueueLink, job: StoredJob): string | undefined {
  // Erasing an actor must leave none of its data, and it forgets the jobs that have ended.
  if (ownedJob(keys, job)?.startedBy?.kind === 'actor') return ''
  const data = dataTextIn(job.body)
  if (data.length <= maxKeptChars) return undefined
  return jobBody({ ...headerIn(job.body), isTruncated: true }, JSON.stringify(data.slice(0, maxKeptChars)))
}

/** A completion drops the note that tells how many attempts count. Without `attempts`, it takes the engines' short path. */
function countedIfFewer(job: StoredJob): number | undefined {
  const counted = attemptsOf(job)
  return counted < job.attempts ? counted : undefined
}

export function cancellation(link: QueueLink, job: StoredJob): JobUpdate {
  return ending(link, job, { id: job.id, ifVersion: job.version, state: 'cancelled', body: '', note: '' })
}

/** Has an active job delivered again later. It is dead instead when it has had its attempts, or when another could not help. */
export function failure(
  link: QueueLink,
  job: StoredJob,
  policy: RetryPolicy,
  failed: JobFailure,
  retryHint: RetryHint = {},
): JobUpdate {
  const { id, delivery: ifDelivery, version: ifVersion } = job
  const { lossesMax = 0 } = headerIn(job.body)
  const before = noteOf(job)
  const isLoss = failed.reason === 'worker-lost'
  const losses = (before.losses ?? 0) + Number(isLoss)
  const isUncounted = retryHint.isUncounted === true || (isLoss && losses <= lossesMax)
  const earlier = attemptsOf(job) - 1
  const { attempts: counted, delayMs } = decideRetry(
    policy,
    earlier,
    { ...retryHint, isUncounted },
    { jitter: link.world.random, doublings: Math.max(0, earlier - Number(isUncounted)) },
  )
  if (delayMs === undefined) return death(link, { ...job, attempts: counted }, failed)
  // Engines keep the order of a key only behind a job that has an attempt.
  const keepsPlace = retryHint.refusedSinceMs !== undefined || (link.keepsPlaces && job.key !== '')
  const attempts = keepsPlace ? Math.max(1, counted) : counted
  const note = noteText({
    ...before,
    progress: undefined,
    failure: failed,
    losses: losses || undefined,
    crashes: isLoss ? before.crashes : undefined,
    isPatient: true,
    refusedSinceMs: retryHint.refusedSinceMs ?? before.refusedSinceMs,
    uncounted: attempts - counted || undefined,
  })
  const next = { state: 'delayed', delayMs: Math.ceil(delayMs), attempts, note } as const
  return { change: { id, ifDelivery, ifVersion, ...next, ...resumedPriority(link) } }
}

export function resumedPriority({ resumesFirst }: QueueLink): Pick<JobChange, 'priority'> {
  return resumesFirst ? { priority: maxPriority } : {}
}

export function death(link: QueueLink, job: StoredJob, failed: JobFailure): JobUpdate {
  const { id, attempts, version: ifVersion } = job
  const note = noteText({ failure: failed })
  return ending(link, job, {
    id,
    ifDelivery: job.delivery || undefined,
    ifVersion,
    state: 'dead',
    attempts,
    note,
  })
}

/** Writes that have a worker tell the dependents of a job how it ended. */
export function endNotice(
  keys: QueueKeys,
  id: string,
  dependents: string,
  isCompleted: boolean,
): Operation[] {
  return [
    putJson(keys.of('after/due/ended', dependents), isCompleted),
    deleteKey(keys.of(`after/awaited/${id}`, dependents)),
  ]
}

/** Only a completion has a `result`. */
function ending(link: QueueLink, job: StoredJob, change: JobChange, result?: string): JobUpdate {
  const { dependents } = noteOf(job)
  const owned = ownedJob(link.keys, job)
  if (dependents === undefined && owned === undefined) return { change }
  const notice =
    dependents === undefined ? [] : endNotice(link.keys, job.id, dependents, result !== undefined)
  if (owned !== undefined) notice.push(...noticeWrites(link.world, owned, jobOutcome(change, result)))
  return { change, txn: { compare: [], then: notice } }
}
