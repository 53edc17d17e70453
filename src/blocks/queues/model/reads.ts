// The queue model's reads: a queue's status, and pages of its jobs. A line is a sorted index, and a place is a job's
// sort key in it. Active jobs have no index: they are found by their claims, the keys under `held/`.
import type { JobQuery, QueueStatus, StoredJob, StoredJobPage } from '../../../core/contracts/job-store.ts'
import type { Entry } from './line.ts'
import { firstPart, lastPlace, lines, sortable, timeOf } from './layout.ts'
import type { QueueState } from './queue-state.ts'
import { charsOf, decodeClaim } from './records.ts'

const maxPageChars = 4 * 1024 * 1024

export function statusOf(queue: QueueState, lastToken: number): QueueStatus {
  const { counts, prioritized, retrying, totals, limits, isPaused, lastNumber } = queue.head
  const workers = new Map<string, number>()
  for (const [, claim] of queue.draft.stored('held/', '', lastPlace, Infinity)) {
    const { worker } = decodeClaim(claim)
    workers.set(worker, (workers.get(worker) ?? 0) + 1)
  }
  return {
    nowMs: queue.time.nowMs,
    counts,
    prioritized,
    retrying,
    totals,
    workers: Object.fromEntries(workers),
    limits,
    isPaused,
    heldForMs: queue.heldForMs,
    meta: queue.meta,
    lastNumber,
    lastToken,
  }
}

/** Returns a page of jobs. Its cursor is the place of the last job. */
export function pageOf(queue: QueueState, query: JobQuery): StoredJobPage {
  const { limit, offset = 0, isDescending = false } = query
  const entries = candidates(queue, query, offset + limit + 1)
    .sort(([a], [b]) => (a < b === isDescending ? 1 : -1))
    .slice(offset)
  const jobs: StoredJob[] = []
  let chars = 0
  let cursor: string | undefined
  for (const [index, [place, value]] of entries.entries()) {
    if (index >= limit || chars > maxPageChars) return { jobs, cursor }
    cursor = place
    // The entry of an ended job is `ID/UNIQUE_UNTIL`, and any other is the id alone.
    const job =
      query.state === 'active' ? queue.job(value) : queue.unclaimed(value.split('/', 1)[0] as string)
    if (job === undefined) continue
    chars += charsOf(job)
    jobs.push(queue.shown(job))
  }
  return { jobs }
}

/** Returns at least the first `count` entries of each index that holds jobs in the query's state. */
function candidates({ draft, time }: QueueState, query: JobQuery, count: number): Entry[] {
  const { state, cursor, isDescending = false, worker } = query
  const priority = state === 'waiting' ? query.priority : undefined
  // A waiting job's place begins with its negated priority, a 32-bit integer.
  let from = priority === undefined ? '' : sortable(-Math.min(priority.max, 2 ** 31))
  let end = priority === undefined ? lastPlace : sortable(1 - Math.max(priority.min, -(2 ** 31)))
  if (cursor !== undefined && isDescending) end = cursor
  else if (cursor !== undefined) from = `${cursor}\0`
  const read = (line: string): Entry[] => draft.line(line).read(from, end, count, isDescending)
  if (state === 'waiting') return [...read(lines.plain), ...read(lines.keyed)]
  if (state === 'active')
    return draft
      .stored('held/', '', lastPlace, Infinity)
      .map(([id, text]) => ({ id, claim: decodeClaim(text) }))
      .filter(({ claim }) => worker === undefined || claim.worker === worker)
      .map(({ id, claim }): Entry => [sortable(claim.order), id])
      .filter(([place]) => place >= from && place < end)
  if (state !== 'delayed') return read(lines[state])
  // Delays are indexed on the steady clock, and dates on the wall clock. Convert the former to merge them.
  const aheadMs = time.steadyMs - time.nowMs
  const delays = draft
    .line(lines.delays)
    .read(shifted(from, aheadMs), shifted(end, aheadMs), count, isDescending)
  return [...read(lines.moments), ...delays.map(([place, id]): Entry => [shifted(place, -aheadMs), id])]
}

function shifted(place: string, byMs: number): string {
  if (place === '' || place === lastPlace) return place
  return sortable(timeOf(place) + byMs) + place.slice(firstPart(place).length)
}
