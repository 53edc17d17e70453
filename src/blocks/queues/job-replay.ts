// Prepares dead letters to run again: their new headers, and the order in which they are replayed.
import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import type { StoredJob } from '../../core/contracts/job-store.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { headerIn, type JobHeader, noteOf } from './job-record.ts'
import type { QueueLink } from './queue-link.ts'

const maxRead = 100

/** Returns the header for replaying a dead job. `pacedMs` delays it, to spread many replays. Its `ttl` starts again. */
export function replayedHeader(
  { world }: QueueLink,
  dead: StoredJob,
  pacedMs: number | undefined,
): JobHeader {
  const nowMs = world.clock.wallMs()
  const before = headerIn(dead.body)
  const { atMs, replayedAtMs, ttlMs, notBeforeMs: dueMs = 0 } = before
  // A job that died with its dependency may not be due yet.
  const isEarly = dead.attempts === 0 && dueMs > nowMs + (pacedMs ?? 0)
  return {
    ...before,
    // A replay moves the job to the back, but checks for dependency cycles need its first position.
    firstOrder: before.after && (before.firstOrder ?? dead.order),
    replayedAtMs: nowMs,
    unseenAfter: undefined,
    delayMs: isEarly ? before.delayMs && Math.ceil(dueMs - nowMs) : (pacedMs ?? 0),
    notBeforeMs: isEarly ? dueMs : nowMs + (pacedMs ?? 0),
    // Workers count the `ttl` from `atMs`, so it is extended by the time that has passed.
    ttlMs: ttlMs === undefined ? undefined : ttlMs + nowMs - (replayedAtMs ?? atMs),
  }
}

// Sorts each job behind its dependencies. Replayed before them, it would find them dead and die again. A debounced
// job that a later one has superseded is left out, unless the caller has named it.
export async function dependenciesFirst(
  link: QueueLink,
  ids: readonly string[],
  call: CallOptions,
  isNamed: boolean,
): Promise<string[]> {
  const dependenciesById = new Map<string, readonly string[]>()
  for (let at = 0; at < ids.length; at += maxRead) {
    const batch = ids.slice(at, at + maxRead).map((id) => keySegment('id', id))
    for (const job of await link.jobs.get(link.queue, batch, call))
      if (job?.state === 'dead' && (isNamed || noteOf(job).isSuperseded !== true))
        dependenciesById.set(job.id, headerIn(job.body).after ?? [])
  }
  // Returns the job after its dependencies, and each job only once.
  const take = (id: string): string[] => {
    const after = dependenciesById.get(id)
    if (after === undefined) return []
    dependenciesById.delete(id)
    return [...after.flatMap(take), nameOfSegment(id)]
  }
  return [...dependenciesById.keys()].flatMap(take)
}
