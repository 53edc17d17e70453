import { deleteKey, putJson } from '../../../core/block/key-operations.ts'
import type { JobChange, JobToAdd, StoredJob } from '../../../core/contracts/job-store.ts'
import type { Operation } from '../../../core/contracts/store.ts'
import { additionOf } from '../job-addition.ts'
import { cancellation, endNotice, hasEnded } from '../job-end.ts'
import { headerOf, noteOf, noteText } from '../job-record.ts'
import { isReplaceable, jobOf, type OldEntry, type OldRecords } from './old-records.ts'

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
/** A stand-in waits as a retry does, so it holds back the later jobs of its key. */
const never = { state: 'delayed', atMs: 250_000_000_000_000 } as const

/**
 * The next step for one id. A moved job leaves its header behind, and later its end, so that old producers still deduplicate, cancel and await it:
 *
 *     unmoved --> moved --> its end is copied back --> deleted
 *        |          ^
 *        +--> an old worker finishes its attempt, while a stand-in keeps the job's place
 */
export function nextMove(situation: Situation): Move {
  const { old, entry, current, isHeld, result, nowMs } = situation
  const job = jobOf(entry, nowMs)
  const record = entry.open ?? entry.ended
  const isMoved = record !== undefined && headerOf<{ isMoved?: true }>(record.value).isMoved === true
  const isOpen = current !== undefined && !hasEnded(current)
  if (entry.standIn !== undefined) {
    if (!isOpen) return leave(situation, current)
    return isHeld ? { then: [], awaits: 'old-worker' } : fillStandIn(situation, current, job)
  }
  if (job === undefined) return leave(situation, undefined)
  if (isMoved && hasEnded(job))
    return isExpired(job, nowMs) ? leave(situation, undefined) : { then: [], awaits: 'expiry' }
  if (isMoved) {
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
    const { change, txn } = cancellation(old.link, current)
    return { ...leave(situation, job, txn?.then), change }
  }
  if (current !== undefined && !isReplaceable(current, nowMs)) return leave(situation, isOpen ? job : current)
  return moveIn(situation, job)
}

function moveIn(situation: Situation, job: StoredJob): Move {
  const { old, entry, isHeld, nowMs } = situation
  const { id, key, priority } = job
  const uniqueForMs = Math.max(0, Math.ceil(job.uniqueUntilMs - nowMs))
  const add = { id, key, priority, uniqueForMs, replacesEnded: true, ...fieldsOf(job) }
  if (isHeld)
    return {
      add: { ...add, ...never },
      then: [putJson(old.key(`upgrade/${id}`), true)],
      awaits: 'old-worker',
    }
  if (hasEnded(job) || job.attempts > 0 || entry.tries !== undefined) return { ...leave(situation, job), add }
  const { job: first, then } = additionOf(old.link.keys, id, job.body, nowMs, false)
  return {
    ...leave(situation, job, then),
    add: first.state === 'blocked' ? { ...first, replacesEnded: true } : add,
  }
}

/** Without a job, the old worker has completed it and kept no result. */
function fillStandIn(situation: Situation, standIn: StoredJob, job: StoredJob | undefined): Move {
  const { id, version: ifVersion } = standIn
  const { dependents } = noteOf(standIn)
  if (job !== undefined && !hasEnded(job))
    return {
      ...leave(situation, job),
      change: { id, ifVersion, ...fieldsOf(job), note: noteText({ ...noteOf(job), dependents }) },
    }
  const fields = job === undefined ? ({ state: 'completed', body: '', note: '' } as const) : fieldsOf(job)
  const notice =
    dependents === undefined
      ? []
      : endNotice(situation.old.link.keys, id, dependents, fields.state === 'completed')
  return { ...leave(situation, job, notice), change: { id, ifVersion, ...fields } }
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
  return { state: state === 'active' ? 'waiting' : state, atMs: atMs || undefined, attempts, body, note }
}
