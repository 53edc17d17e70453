// Copies a queue from one job store to another: for a migration between engines, or from store keys to tables.
import { prefixRange } from '../../../core/base/bytes.ts'
import type { JobCommand, JobToAdd, StoredJob } from '../../../core/contracts/job-store.ts'
import type { Operation } from '../../../core/contracts/store.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { type JobReads, pagesOf } from '../job-store-calls.ts'
import { modelKinds, prefixOf } from '../model/layout.ts'

export const maxPage = 500
const addLimits = { bytesMax: 256 * 1024 }

/** Yields the commands that rebuild a queue in another job store. An unchanged queue gives the same commands. */
export async function* copyOfQueue(from: JobReads, queue: string): AsyncGenerator<JobCommand> {
  const { nowMs, limits, isPaused, meta, lastNumber, heldForMs: holdMs } = await from.status(queue)
  yield { queue, type: 'configure', limits, isPaused, meta, lastNumber, holdMs }
  function* adding(page: readonly (StoredJob | undefined)[]): Generator<JobCommand> {
    const found = page.filter((job) => job !== undefined)
    for (const chunk of inChunks(found, ({ body, note }) => body.length + note.length, addLimits))
      yield { queue, type: 'add', jobs: chunk.map((job) => copyOf(job, nowMs)) }
  }
  for (const state of ['completed', 'cancelled', 'dead'] as const)
    for await (const page of pagesOf(from, queue, { state, limit: maxPage })) yield* adding(page)
  // Unfinished jobs share one order, whatever their state and priority.
  const orders = new Map<string, number>()
  for (const state of ['active', 'waiting', 'delayed', 'blocked'] as const)
    for await (const page of pagesOf(from, queue, { state, limit: maxPage }))
      for (const { id, order } of page) orders.set(id, order)
  const ids = [...orders].sort((a, b) => a[1] - b[1]).map(([id]) => id)
  for (let at = 0; at < ids.length; at += maxPage)
    yield* adding(await from.get(queue, ids.slice(at, at + maxPage)))
}

/** Returns the writes that delete a queue's jobs from store keys, where engines without a job store keep them. */
export function deleteModelKeys(queue: string): Operation[] {
  return [...modelKinds, 'news/', 'turns/'].map((kind) => ({
    op: 'delete',
    ...prefixRange(prefixOf(queue) + kind),
  }))
}

/** An active job is copied as a waiting one, since it has no worker in the new store. */
function copyOf(stored: StoredJob, nowMs: number): JobToAdd {
  const { id, state, key, priority, attempts, atMs, uniqueUntilMs, body, note } = stored
  const uniqueForMs = Math.max(0, uniqueUntilMs - nowMs) || undefined
  const job = { id, key, priority, attempts, body, note, uniqueForMs }
  return state === 'active' ? job : { ...job, state, atMs: atMs || undefined }
}
