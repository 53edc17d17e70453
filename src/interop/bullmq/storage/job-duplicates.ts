// BullMQ's `deduplication` option. A store key names the job that owns each deduplication id. A duplicate is dropped,
// replaces the owner's delayed job (`replace`), or is kept to follow the owner's active job (`keepLastIfActive`).
import { fateOf, holdsId, type IdOwner } from '../../../blocks/queues/job-duplicates.ts'
import type { DeduplicationOptions } from '../job-options.ts'
import { BullKeys } from './bull-keys.ts'
import type { Edit } from './edit.ts'
import type { Entry } from './entry.ts'
import { erase } from './erase.ts'
import { newEntry, type NewJob } from './new-job.ts'

interface Owner extends IdOwner {
  /** The duplicate to add when the owner's job ends. */
  readonly next?: NewJob
}

const keyOf = (queue: string, id: string): string => new BullKeys(queue).of('duplicates', id)

export async function ownerOf(edit: Edit, queue: string, id: string): Promise<Owner | undefined> {
  const owner = await edit.read<Owner>(keyOf(queue, id))
  const job = owner && owner.untilMs === undefined ? await edit.job({ queue, id: owner.job }) : undefined
  return owner && holdsId(owner, job?.state, edit.nowMs) ? owner : undefined
}

/** Returns the id of the job that makes this one a duplicate. Otherwise this job takes the deduplication id. */
export async function deduplicate(
  edit: Edit,
  job: NewJob,
  options: DeduplicationOptions,
): Promise<string | undefined> {
  const { id, ttl = 0, extend, replace, keepLastIfActive } = options
  const { queue } = job
  const key = keyOf(queue, id)
  const untilMs = ttl > 0 && !keepLastIfActive ? edit.nowMs + ttl : undefined
  const owner = await ownerOf(edit, queue, id)
  const earlier =
    owner && (replace || keepLastIfActive) ? await edit.job({ queue, id: owner.job }) : undefined
  const fate = fateOf(options, owner, earlier)
  if (owner === undefined || fate === 'add') {
    edit.write(key, { job: job.id, untilMs })
    return undefined
  }
  const emitDeduplicated = (jobId: string, deduplicatedJobId: string): void =>
    edit.emit(queue, 'deduplicated', { jobId, deduplicationId: id, deduplicatedJobId })
  if (earlier && fate === 'replace') {
    erase(edit, earlier.emit('removed', { prev: 'delayed' }))
    edit.write(key, { job: job.id, untilMs: extend || untilMs === undefined ? untilMs : owner.untilMs })
    emitDeduplicated(job.id, owner.job)
    return undefined
  }
  // `set()` makes the commit fail if the active job ends meanwhile.
  if (earlier && fate === 'follow') edit.write(key, { job: earlier.set().id, next: job })
  else if (replace) return owner.job
  else if (extend && ttl > 0) edit.write(key, { ...owner, untilMs })
  emitDeduplicated(owner.job, job.id)
  return owner.job
}

/** Frees the id of a job that ends, or passes it to the duplicate that was kept. */
export async function passOnId(edit: Edit, entry: Entry, id: string): Promise<void> {
  const key = keyOf(entry.queue, id)
  const { job, untilMs = 0, next } = (await edit.read<Owner>(key)) ?? {}
  if (job !== entry.id || untilMs > edit.nowMs) return
  edit.write(key, next && { job: next.id })
  if (next !== undefined && (await edit.job(next)) === undefined) edit.include(newEntry(next, edit.nowMs))
}

/** Frees a deduplication id, and returns whether it was taken. With `jobId`, it does so only if that job has it. */
export async function freeId(edit: Edit, queue: string, id: string, jobId?: string): Promise<boolean> {
  const owner = await ownerOf(edit, queue, id)
  if (owner === undefined || (jobId !== undefined && owner.job !== jobId)) return false
  edit.write(keyOf(queue, id), undefined)
  return true
}
