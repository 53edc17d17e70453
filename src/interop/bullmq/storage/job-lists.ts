// Counts, lists and edits a queue's jobs by BullMQ's states. The job store keeps BullMQ's priorities negated.
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { JobQuery, QueueStatus } from '../../../core/contracts/job-store.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import type { Edit } from './edit.ts'
import { Entry, type JobState } from './entry.ts'
import type { QueueData } from './queue-data.ts'

/** A job state to query. `paused` and `repeat` are accepted for compatibility, and match no jobs. */
export type JobType = JobState | 'wait' | 'paused' | 'repeat'

export type Selection = Pick<JobQuery, 'state' | 'priority'>

const selections: Readonly<Record<JobState, Selection>> = {
  active: { state: 'active' },
  completed: { state: 'completed' },
  delayed: { state: 'delayed' },
  failed: { state: 'dead' },
  prioritized: { state: 'waiting', priority: { min: -(2 ** 31), max: -1 } },
  waiting: { state: 'waiting', priority: { min: 0, max: 2 ** 31 - 1 } },
  'waiting-children': { state: 'blocked' },
}

export const jobStates = Object.keys(selections) as readonly JobState[]

const maxPage = 1_000

export function selectionOf(type: JobType): Selection | undefined {
  if (type === 'paused' || type === 'repeat') return undefined
  if (type !== 'wait' && !jobStates.includes(type)) throw invalidArgument('type', type, jobStates.join(', '))
  return selections[type === 'wait' ? 'waiting' : type]
}

export function countOf({ counts, prioritized }: QueueStatus, type: JobType): number {
  if (type === 'prioritized') return prioritized
  if (type === 'wait' || type === 'waiting') return counts.waiting - prioritized
  return type in selections ? counts[selections[type as JobState].state] : 0
}

/** Slices as Redis does: both ends are included, and negative ones count from the back. */
export function sliceOf<T>(items: readonly T[], start: number, end: number): T[] {
  return items.slice(start, end === -1 ? undefined : end + 1)
}

/** Lists the jobs of one state. `start` and `end` work as in {@link sliceOf}. */
export async function listJobs(
  { link, name }: QueueData,
  type: JobType,
  start: number,
  end: number,
  isAscending: boolean,
): Promise<Entry[]> {
  const selection = selectionOf(type)
  wholeNumber('start', start, -Number.MAX_SAFE_INTEGER, Infinity)
  wholeNumber('end', end, -Number.MAX_SAFE_INTEGER, Infinity)
  // Only positions that count from the back need the total.
  const count = start < 0 || end < -1 ? countOf(await link.status(), type) : Infinity
  const offset = start < 0 ? Math.max(0, count + start) : start
  const wanted = (end < 0 ? count + end : end) + 1 - offset
  const entries: Entry[] = []
  for (let from: Partial<JobQuery> = { offset }; selection !== undefined && entries.length < wanted;) {
    const limit = Math.min(maxPage, wanted - entries.length)
    const query = { ...selection, ...from, limit, isDescending: !isAscending }
    const { jobs, cursor } = await link.jobs.list(link.queue, query)
    entries.push(...jobs.map((job) => Entry.of(name, job)))
    if (cursor === undefined) break
    from = { cursor }
  }
  return entries
}

/** A change to apply to many jobs: to at most `most`, and not to those that it `spares`. */
export interface Pass {
  change(edit: Edit, entry: Entry): unknown
  spares?(edit: Edit, entry: Entry): boolean | Promise<boolean>
  readonly most?: number
  /** For finished jobs: the pass stops at the first one that finished later. */
  readonly untilMs?: number | undefined
}

/** Changes a state's jobs page by page, oldest first, and no more than it had at the start. Returns their ids. */
export async function editEach(data: QueueData, selection: Selection, pass: Pass): Promise<string[]> {
  const { link, editor, name: queue } = data
  const { untilMs = Infinity } = pass
  const maxJobs = Math.min(pass.most ?? Infinity, (await link.status()).counts[selection.state])
  const ids: string[] = []
  if (maxJobs <= 0) return ids
  const editPart = async (edit: Edit, part: readonly { queue: string; id: string }[]): Promise<string[]> => {
    await edit.load(part)
    const changed: string[] = []
    for (const place of part) {
      const entry = await edit.job(place)
      if (entry?.state !== selection.state || (await pass.spares?.(edit, entry))) continue
      await pass.change(edit, entry)
      changed.push(place.id)
    }
    return changed
  }
  for await (const jobs of link.pages({ ...selection, limit: maxPage })) {
    const places = jobs
      .filter(({ atMs }) => atMs <= untilMs)
      .map(({ id }) => ({ queue, id: decodeURIComponent(id) }))
    const isLast = places.length < jobs.length
    while (places.length > 0 && ids.length < maxJobs)
      ids.push(...(await editor.runAll(places.splice(0, maxJobs - ids.length), editPart)))
    if (isLast || ids.length >= maxJobs) break
  }
  return ids
}
