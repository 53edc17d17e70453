import { deleteKey, isAbsent, isPresent } from '../../../core/block/key-operations.ts'
import type { JobChange, JobStep, StoredJob } from '../../../core/contracts/job-store.ts'
import type { Operation } from '../../../core/contracts/store.ts'
import { resultJson } from '../../../core/contracts/values.ts'
import { encodeRecord, noteOf } from '../job-record.ts'
import { lenderName, type QueueKeys } from '../queue-keys.ts'
import type { QueueLink } from '../queue-link.ts'

export type JobContent = Pick<StoredJob, 'state' | 'body' | 'note' | 'attempts' | 'atMs' | 'uniqueUntilMs'>

/** A stand-in waits as a retry does, so it holds back the later jobs of its key. */
export const standInStart = { state: 'delayed', atMs: 250_000_000_000_000 } as const
const resultsMs = 3_600_000
const copiedCharsMax = 64 * 1024

export function isWithOldWorker({ worker, atMs }: StoredJob): boolean {
  return worker === lenderName || atMs === standInStart.atMs
}

/** Writes an ended job as version 0.1.0 does, which ignores `isMoved`. */
export function putOldEnd({ prefix }: QueueKeys, id: string, job: JobContent, isMoved?: true): Operation {
  const { state, body, attempts, atMs, uniqueUntilMs } = job
  const { failure, result } = noteOf(job)
  if (state === 'dead')
    return {
      op: 'put',
      key: `${prefix}dead/${id}`,
      value: encodeRecord({ ...failure, atMs, attempts, isMoved }, body),
    }
  const header = { status: state, atMs, untilMs: atMs + resultsMs, uniqueUntilMs, isMoved }
  return { op: 'put', key: `${prefix}done/${id}`, value: encodeRecord(header, resultJson('result', result)) }
}

/** Ends a shared job in the old layout too, so that one version cannot complete what the other has cancelled. Workers copy a large end later. */
export function sharedEnd(
  { keys, world }: QueueLink,
  job: StoredJob,
  change: JobChange,
): NonNullable<JobStep['txn']> {
  const { id } = job
  const { body = job.body, note = '' } = change
  const state = change.state === 'dead' || change.state === 'cancelled' ? change.state : 'completed'
  const open = `${keys.prefix}jobs/${id}`
  const compare = state === 'completed' ? [isAbsent(`${keys.prefix}done/${id}`)] : []
  if (state === 'cancelled' && isWithOldWorker(job)) compare.push(isPresent(open))
  if (note.length + (state === 'dead' ? body.length : 0) > copiedCharsMax) return { compare, then: [] }
  const ended = { ...job, state, body, note, atMs: Math.floor(world.clock.wallMs()) } as const
  return { compare, then: [deleteKey(open), putOldEnd(keys, id, ended, true)] }
}
