import { deleteKey, putJson } from '../../../core/block/key-operations.ts'
import type { JobChange, JobToAdd, StoredJob } from '../../../core/contracts/job-store.ts'
import type { Operation } from '../../../core/contracts/store.ts'
import { resultJson } from '../../../core/contracts/values.ts'
import { additionOf } from '../job-addition.ts'
import { cancellation, endNotice, hasEnded, resultEvent } from '../job-end.ts'
import { headerIn, noteOf, noteText, sharedNote } from '../job-record.ts'
import { standInStart } from './old-end.ts'
import { isMoved, isReplaceable, jobOf, type OldEntry, type OldRecords } from './old-records.ts'

/** One id in both layouts. */
export interface Situation {
  readonly old: OldRecords
  readonly entry: OldEntry
  readonly current: StoredJob | undefined
  /** A live old worker has the job. */
  readonly isHeld: boolean
  /** From the event of its completion, since the job may be gone by now. */
  readonly result: string | undefined
  readonly nowMs: number
}

/** Commits as one, unless the entry has changed. */
export interface Move {
  readonly add?: JobToAdd
  readonly change?: JobChange
  readonly then: readonly Operation[]
  /** When to look at the id again. Absent: it has left the old layout. */
  readonly awaits?: 'old-worker' | 'end' | 'expiry'
}

/** For this long an old producer can read how its job ended. */
export const endsKeptMs = 60_000

/**
 * The next step for one id. A moved job leaves its header behind, and later its end, so that old producers still deduplicate, cancel and await it:
 *
 *     unmoved --> moved --> its end is copied back --> deleted
 *        |          ^
 *        +--> an old worker finishes its attempt, while a stand-in keeps the job's place
 */
export function nextMove(situation: Situation): Move {
  const { old, entry, current, isHeld, result, nowMs } = situation
  const found = jobOf(entry, nowMs)
  const job = found?.state === 'active' && !isHeld ? orphaned(found) : found
  const isOpen = current !== undefined && !hasEnded(current)
  if (entry.standIn !== undefined) {
    if (!isOpen) return leave(situation, current)
    return isHeld ? { then: [], awaits: 'old-worker' } : fillStandIn(situation, current, job)
  }
  if (job === undefined) return leave(situation, undefined)
  if (isMoved(entry) && hasEnded(job))
    return isExpired(job, nowMs) ? leave(situation, undefined) : { then: [], awaits: 'expiry' }
  if (isMoved(entry)) {
    if (isOpen) return { then: [], awaits: 'end' }
    if (current !== undefined || result === undefined) return leave(situation, current)
    return leave(situation, {
      ...job,
      state: 'completed',
      atMs: nowMs,
      note: result && `{"result":${result}}`,
    })
  }
  if (isOpen && job.state === 'cancelled') {
    const { change, txn } = cancellation(old.link, {
      ...current,
      note: noteText({ ...noteOf(current), isShared: undefined }),
    })
    return { ...leave(situation, job, txn?.then), change }
  }
  if (current !== undefined && !isReplaceable(current, nowMs)) return leave(situation, isOpen ? job : current)
  return moveIn(situation, job)
}

/** Its old worker is gone. The worker that claims it next knows whether it has an attempt left. */
function orphaned(job: StoredJob): StoredJob {
  const losses = (noteOf(job).losses ?? 0) + 1
  const failure = {
    reason: 'worker-lost',
    message: 'its worker stopped or lost its lease',
    worker: job.worker,
  } as const
  const isUncounted = losses <= (headerIn(job.body).lossesMax ?? 0)
  return { ...job, attempts: job.attempts - Number(isUncounted), note: noteText({ failure, losses }) }
}

function moveIn(situation: Situation, job: StoredJob): Move {
  const { old, entry, isHeld, nowMs } = situation
  const { id, key, priority } = job
  const uniqueForMs = Math.max(0, Math.ceil(job.uniqueUntilMs - nowMs))
  const add = { id, key, priority, uniqueForMs, replacesEnded: true, ...fieldsOf(job) }
  if (isHeld)
    return {
      add: { ...add, ...standInStart },
      then: [putJson(old.key(`upgrade/${id}`), true)],
      awaits: 'old-worker',
    }
  if (hasEnded(job) || job.attempts > 0 || entry.tries !== undefined) return { ...leave(situation, job), add }
  const { job: first, then } = additionOf(old.link.keys, id, job.body, nowMs, false)
  const reused = job.uniqueUntilMs > 0 ? [deleteKey(old.link.keys.of('reuse', id))] : []
  return {
    ...leave(situation, job, [...then, ...reused]),
    add: first.state === 'blocked' ? { ...first, note: add.note, replacesEnded: true } : add,
  }
}

/** Without a job, the old worker has completed it and kept no result. */
function fillStandIn(situation: Situation, standIn: StoredJob, job: StoredJob | undefined): Move {
  const same = { id: standIn.id, ifVersion: standIn.version, ifDelivery: standIn.delivery || undefined }
  const { dependents } = noteOf(standIn)
  if (job !== undefined && !hasEnded(job))
    return {
      ...leave(situation, job),
      change: { ...same, ...fieldsOf(job), note: noteText({ ...noteOf(job), dependents, isShared: true }) },
    }
  const fields = job === undefined ? ({ state: 'completed', body: '', note: '' } as const) : fieldsOf(job)
  const notice =
    dependents === undefined
      ? []
      : endNotice(situation.old.link.keys, same.id, dependents, fields.state === 'completed')
  const event = resultEvent(resultJson('result', job && noteOf(job).result))
  return { ...leave(situation, job, notice), change: { ...same, ...fields, event } }
}

/** Leaves behind what old producers need to know of the job. Deleting the assignment fences off its old worker. */
function leave(
  { old, entry, nowMs }: Situation,
  job: StoredJob | undefined,
  also: readonly Operation[] = [],
): Move {
  const kept = job === undefined || isExpired(job, nowMs) ? undefined : job
  const revoked = entry.assignment === undefined ? [] : [deleteKey(entry.assignment.key)]
  return {
    then: [...revoked, ...old.replace(entry, kept, true), ...also],
    awaits: kept && (hasEnded(kept) ? 'expiry' : 'end'),
  }
}

function isExpired(job: StoredJob, nowMs: number): boolean {
  return hasEnded(job) && Math.max(job.atMs + endsKeptMs, job.uniqueUntilMs) <= nowMs
}

function fieldsOf({
  state,
  atMs,
  attempts,
  body,
  note,
}: StoredJob): Pick<JobToAdd, 'state' | 'atMs' | 'attempts' | 'body' | 'note'> {
  return {
    state: state === 'active' ? 'waiting' : state,
    atMs: atMs || undefined,
    attempts,
    body,
    note: hasEnded({ state }) ? note : sharedNote({ note }),
  }
}
