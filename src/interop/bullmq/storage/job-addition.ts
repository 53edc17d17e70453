import { jobErrors } from '../errors.ts'
import type { Edit } from './edit.ts'
import type { Entry } from './entry.ts'
import { deduplicate } from './job-duplicates.ts'
import { adopt, awaitAgain, familyOf, parentOf, releaseIfReady, settleAndRelease } from './job-family.ts'
import { jobKey, type JobPlace, queueOf } from './job-place.ts'
import { newEntry, type NewJob } from './new-job.ts'
import type { QueueData } from './queue-data.ts'

/** Adds BullMQ jobs in order, parents before their children. Returns their ids: for a duplicate, the earlier job's. */
export async function addJobs(
  data: QueueData,
  jobs: readonly NewJob[],
  nowMs: number,
): Promise<readonly string[]> {
  const [first] = jobs
  if (first === undefined) return []
  const lane = sharedLane(first.opts)
  // The fast path needs no read. If the id is taken, the edit below handles that.
  if (jobs.length === 1 && lane === undefined) {
    const id = await data.link.batcher.add(newEntry(first, nowMs).asAddition())
    if (id !== undefined) return [first.id || id]
  }
  const addAll = async (edit: Edit, part: readonly NewJob[]): Promise<JobPlace[]> => {
    await edit.load(part.filter(({ id }) => id !== ''))
    const places: JobPlace[] = []
    for (const job of part) places.push(await add(edit, job, nowMs))
    return places
  }
  return (await data.editor.runAll(jobs, addAll, { lane })).map(({ id }) => id)
}

/** Returns the editor lane for a job that would conflict: siblings over their parent, duplicates over their key. */
export function sharedLane({ parent, deduplication }: NewJob['opts']): string | undefined {
  if (parent) return `${parent.queue}:${parent.id}`
  return deduplication ? `duplicates ${deduplication.id}` : undefined
}

/** Adds one job, unless its id or deduplication id is taken. A finished job that is only a bare result is replaced. */
async function add(edit: Edit, job: NewJob, nowMs: number): Promise<JobPlace> {
  const { parent: parentOption, deduplication } = job.opts
  const parent = parentOption
    ? await edit.job({ queue: queueOf(parentOption.queue), id: parentOption.id })
    : undefined
  if (parentOption && parent === undefined)
    throw jobErrors.missingParent(`${parentOption.queue}:${parentOption.id}`, 'addJob')
  const existing = job.id === '' ? undefined : await edit.job(job)
  if (existing?.isBare === false) {
    if (parent !== undefined) await adoptExisting(edit, parent, existing)
    edit.emit(job.queue, 'duplicated', { jobId: job.id })
    return existing
  }
  const owner = deduplication ? await deduplicate(edit, job, deduplication) : undefined
  if (owner !== undefined) return { queue: job.queue, id: owner }
  const entry = edit.include(newEntry(job, nowMs))
  if (job.children) familyOf(edit, entry).expected = job.children
  if (parent !== undefined) adopt(edit, parent, entry)
  if (parent !== undefined && job.id !== '') await awaitAgain(edit, parent, entry)
  return entry
}

/** Makes an existing job a child of `parent`. `expected` counts the children that its flow is yet to add. */
async function adoptExisting(edit: Edit, parent: Entry, child: Entry): Promise<void> {
  const currentParent = await parentOf(edit, child)
  if (currentParent === parent) return
  if (currentParent === undefined && child !== parent) {
    adopt(edit, parent, child)
    if (child.state === 'completed') await settleAndRelease(edit, child, 'processed')
  } else if (parent.note.family?.expected) {
    // A flow continues without a child that belongs to another parent.
    familyOf(edit, parent).expected -= 1
    await releaseIfReady(edit, parent)
  } else throw jobErrors.otherParent(jobKey(parent))
}
