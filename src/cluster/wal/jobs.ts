import type { Deferred } from '../../core/base/deferred.ts'
import type { GroupId } from '../replication/group-id.ts'
import { type Item, itemBytes } from './items.ts'

/** Items that are written to the log in one record. Only the last job of a large append has `done`. */
export interface Job {
  readonly group: GroupId
  readonly items: readonly Item[]
  readonly bytes: number
  readonly done?: Deferred<void>
}

/** Splits items into jobs of at most `maxBytes`. A larger item gets a job of its own. */
export function splitIntoJobs(group: GroupId, items: readonly Item[], maxBytes: number): Job[] {
  const jobs: Job[] = []
  let gathered: Item[] = []
  let bytes = 0
  for (const item of items) {
    const length = itemBytes(item)
    if (gathered.length > 0 && bytes + length > maxBytes) {
      jobs.push({ group, items: gathered, bytes })
      gathered = []
      bytes = 0
    }
    gathered.push(item)
    bytes += length
  }
  if (gathered.length > 0) jobs.push({ group, items: gathered, bytes })
  return jobs
}
