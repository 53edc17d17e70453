// Decides how one job of the 0.1 layout (an `OldEntry`) moves into the job store. It makes no calls itself. An entry
// may be only a copy of a job that has moved, or may have a stand-in there: an empty job that keeps its position.
import { deleteKey } from '../../../core/block/key-operations.ts'
import type { JobChange, JobToAdd, StoredJob } from '../../../core/contracts/job-store.ts'
import type { Operation } from '../../../core/contracts/store.ts'
import { resultJson } from '../../../core/contracts/values.ts'
import { deadLetterCopy } from '../dead-letter-copy.ts'
import { additionOf } from '../job-addition.ts'
import { cancellation, endNotice, hasEnded, isReplaceable, resultEvent } from '../job-end.ts'
import { workerLost } from '../job-errors.ts'
import { headerIn, noteOf, noteText } from '../job-record.ts'
import type { QueueKeys } from '../queue-keys.ts'
import type { QueueLink } from '../queue-link.ts'
import { isCopy, jobOf, type OldEntry } from './dispatched-records.ts'

/** The writes that commit together with the deletion of an entry's old records. */
export interface Move {
  readonly add?: JobToAdd
  /** The dead letter whose id `add` takes. */
  readonly deadLetter?: readonly JobToAdd[]
  readonly change?: JobChange
  readonly writes?: readonly Operation[] | undefined
}

/** Plans the move of one entry. `current` is the job that the queue already has under the entry's id. */
export function moveOf(
  link: QueueLink,
  entry: OldEntry,
  current: StoredJob | undefined,
  nowMs: number,
): Move {
  const found = jobOf(entry, nowMs)
  const job = found?.state === 'active' ? orphaned(found) : found
  const isOpen = current !== undefined && !hasEnded(current)
  if (entry.standIn !== undefined) return isOpen ? filledStandIn(link.keys, current, job) : {}
  if (job === undefined || isCopy(entry)) return {}
  if (isOpen && job.state === 'cancelled') {
    const { change, txn } = cancellation(link, current)
    return { change, writes: txn?.then }
  }
  if (current !== undefined && !isReplaceable(current, nowMs)) return {}
  const deadLetter = hasEnded(job) ? [] : deadLetterCopy(current)
  return { ...addition(link.keys, entry, job, nowMs), deadLetter }
}

/** Counts the loss of an active job's worker. The worker that claims it next knows whether an attempt is left. */
function orphaned(job: StoredJob): StoredJob {
  const losses = (noteOf(job).losses ?? 0) + 1
  const failure = { ...workerLost, worker: job.worker }
  const isUncounted = losses <= (headerIn(job.body).lossesMax ?? 0)
  const attempts = isUncounted ? job.attempts - 1 : job.attempts
  return { ...job, attempts, note: noteText({ failure, losses }) }
}

function addition(keys: QueueKeys, entry: OldEntry, job: StoredJob, nowMs: number): Move {
  const { id, key, priority } = job
  const uniqueForMs = Math.max(0, Math.ceil(job.uniqueUntilMs - nowMs))
  const add = { id, key, priority, uniqueForMs, replacesEnded: true, ...fieldsOf(job) }
  if (hasEnded(job) || job.attempts > 0 || entry.tries !== undefined) return { add }
  // A job that never ran is added like a new one, with the writes for its dependencies and its hook.
  const { job: first, writes } = additionOf(keys, id, job.body, nowMs, false)
  return {
    add: first.state === 'blocked' ? { ...first, replacesEnded: true } : add,
    writes: job.uniqueUntilMs > 0 ? [...writes, deleteKey(keys.of('reuse', id))] : writes,
  }
}

/** Fills in the stand-in that kept the job's place. No `job` means that it has completed, and kept no result. */
function filledStandIn(keys: QueueKeys, standIn: StoredJob, job: StoredJob | undefined): Move {
  const asBefore = { id: standIn.id, ifVersion: standIn.version, ifDelivery: standIn.delivery || undefined }
  const { dependents } = noteOf(standIn)
  if (job !== undefined && !hasEnded(job))
    return { change: { ...asBefore, ...fieldsOf(job), note: noteText({ ...noteOf(job), dependents }) } }
  const fields = job === undefined ? ({ state: 'completed', body: '', note: '' } as const) : fieldsOf(job)
  const event = resultEvent(resultJson('result', job && noteOf(job).result))
  return {
    change: { ...asBefore, ...fields, event },
    writes:
      dependents === undefined ? [] : endNotice(keys, asBefore.id, dependents, fields.state === 'completed'),
  }
}

function fieldsOf(job: StoredJob): Pick<JobToAdd, 'state' | 'atMs' | 'attempts' | 'body' | 'note'> {
  const { state, atMs, attempts, body, note } = job
  return { state: state === 'active' ? 'waiting' : state, atMs: atMs || undefined, attempts, body, note }
}
