// Supports flows in the layout of release 0.1, which lists a parent's children under `pending/`. Their jobs keep that
// layout until they are removed.
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { BullKeys, lastName } from '../storage/bull-keys.ts'
import type { Edit } from '../storage/edit.ts'
import type { Entry } from '../storage/entry.ts'
import { jobKey, type JobPlace, placeOf } from '../storage/job-place.ts'

export interface OldFields {
  /** True if the job has children under `pending/`. */
  readonly hasChildren?: true | undefined
  /** The message with which the next worker fails the job. */
  readonly failure?: string | undefined
}

export function isOldParent(job: Entry | undefined): boolean {
  return job?.bull.hasChildren === true
}

export async function oldPending(edit: Edit, parent: Entry): Promise<readonly JobPlace[]> {
  if (!isOldParent(parent)) return []
  const { kvs } = await readWholeRange(edit.link.store, parent.keys.range('pending', parent.id))
  return kvs.filter(({ key }) => !edit.deletes(key)).map(({ key }) => placeOf(lastName(key)))
}

/** Removes a child from the pending ones, or returns false if it was not there. The parent may be unconverted. */
export async function settleOldChild(edit: Edit, parent: JobPlace, child: Entry): Promise<boolean> {
  const key = new BullKeys(parent.queue).of('pending', parent.id, jobKey(child))
  if ((await edit.read(key)) === undefined) return false
  edit.write(key, undefined)
  return true
}

/** Deletes a job's keys in the old layout, in which its note does not say whether it has logs or children. */
export function eraseOldKeys(edit: Edit, job: Entry): void {
  if (job.bull.layout === undefined) edit.clear(job.keys.range('logs', job.id))
  if (isOldParent(job))
    for (const kind of ['pending', 'results', 'children'] as const) edit.clear(job.keys.range(kind, job.id))
}

export function oldFailure({ bull }: Entry): string | undefined {
  return bull.failure
}

export function forgetOldFailure(job: Entry): void {
  if (oldFailure(job) !== undefined) job.setBody({ failure: undefined })
}
