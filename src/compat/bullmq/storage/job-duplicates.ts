import { recordIn } from '../../../core/block/key-operations.ts'
import { keysIn } from '../../../core/block/range-pages.ts'
import type { DeduplicationOptions } from '../job-options.ts'
import { BullKeys, lastName } from './bull-keys.ts'
import type { Edit } from './edit.ts'
import type { Entry } from './entry.ts'
import { erase } from './erase.ts'
import { newEntry, type NewJob } from './new-job.ts'
import type { QueueData } from './queue-data.ts'

/** In `duplicates/ID`. */
interface Owner {
  readonly job: string
  /** Absent: until the job has ended. */
  readonly untilMs?: number | undefined
  /** Added when the job ends. */
  readonly next?: NewJob
}

const keyOf = (queue: string, id: string): string => new BullKeys(queue).of('duplicates', id)

export async function ownerOf(edit: Edit, queue: string, id: string): Promise<Owner | undefined> {
  const owner = await edit.read<Owner>(keyOf(queue, id))
  if (owner === undefined) return undefined
  if (owner.untilMs !== undefined) return edit.nowMs < owner.untilMs ? owner : undefined
  // Native workers and the console end a job without freeing its id.
  const job = await edit.job({ queue, id: owner.job })
  return job === undefined || job.hasEnded || job.state === 'cancelled' ? undefined : owner
}

/** Returns the id of the job that makes this one a duplicate. Otherwise this one takes the deduplication id. */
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
  if (owner === undefined) {
    edit.write(key, { job: job.id, untilMs })
    return undefined
  }
  const tell = (jobId: string, deduplicatedJobId: string): void =>
    edit.tell(queue, 'deduplicated', { jobId, deduplicationId: id, deduplicatedJobId })
  const earlier = replace || keepLastIfActive ? await edit.job({ queue, id: owner.job }) : undefined
  if (replace && earlier?.state === 'delayed') {
    erase(edit, earlier.tell('removed', { prev: 'delayed' }))
    edit.write(key, { job: job.id, untilMs: extend || untilMs === undefined ? untilMs : owner.untilMs })
    tell(job.id, owner.job)
    return undefined
  }
  if (keepLastIfActive && earlier?.state === 'active') edit.write(key, { job: earlier.set().id, next: job })
  else if (replace) return owner.job
  else if (extend && ttl > 0) edit.write(key, { ...owner, untilMs })
  tell(owner.job, job.id)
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

/** With `jobId`, only if that job has it. */
export async function freeId(edit: Edit, queue: string, id: string, jobId?: string): Promise<boolean> {
  const owner = await ownerOf(edit, queue, id)
  if (owner === undefined || owner.job !== (jobId ?? owner.job)) return false
  edit.write(keyOf(queue, id), undefined)
  return true
}

/** Deletes the keys of ids that are free. */
export async function sweepIds({ link, keys, editor, name: queue, nowMs }: QueueData): Promise<void> {
  const suspects: { readonly queue: string; readonly id: string; readonly key: string }[] = []
  const sweep = (): Promise<unknown> =>
    editor.runAll(suspects.splice(0), async (edit, part) => {
      await edit.load(part)
      for (const { id, key } of part) {
        if ((await edit.job({ queue, id }))?.hasEnded === false) continue
        if ((await ownerOf(edit, queue, lastName(key))) === undefined) edit.write(key, undefined)
      }
      return []
    })
  for await (const kv of keysIn(link.store, keys.range('duplicates'))) {
    const { job, untilMs = 0 } = recordIn<Owner>(kv)
    if (untilMs <= nowMs && suspects.push({ queue, id: job, key: kv.key }) === sweepMax) await sweep()
  }
  await sweep()
}

const sweepMax = 100
