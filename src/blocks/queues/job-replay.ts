import { keySegment, nameOfSegment } from '../../core/block/names.ts'
import type { StoredJob } from '../../core/contracts/job-store.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import { headerIn, type JobHeader, noteOf } from './job-record.ts'
import type { QueueLink } from './queue-link.ts'

const maxRead = 100

/** The header of a dead job that may run again in `pacedMs`. Its `ttl` starts again. */
export function replayedHeader(
  { world }: QueueLink,
  dead: StoredJob,
  pacedMs: number | undefined,
): JobHeader {
  const nowMs = world.clock.wallMs()
  const before = headerIn(dead.body)
  const header = { ...before, firstOrder: before.after && (before.firstOrder ?? dead.order) }
  const { atMs, replayedAtMs, ttlMs, notBeforeMs: dueMs = 0 } = before
  // A job that died with its dependency may not be due yet.
  const isEarly = dead.attempts === 0 && dueMs > nowMs + (pacedMs ?? 0)
  const delayMs = isEarly ? before.delayMs && Math.ceil(dueMs - nowMs) : pacedMs
  const notBeforeMs = isEarly ? dueMs : pacedMs === undefined ? undefined : nowMs + pacedMs
  return {
    ...header,
    replayedAtMs: nowMs,
    unseenAfter: undefined,
    delayMs: isEarly ? delayMs : (pacedMs ?? 0),
    notBeforeMs: notBeforeMs ?? nowMs,
    // Workers count it from `atMs`.
    ttlMs: ttlMs === undefined ? undefined : ttlMs + nowMs - (replayedAtMs ?? atMs),
  }
}

/**
 * Moves each job behind those that it waits for. Replayed before them, it would find them dead and die again.
 * A debounced job that a later one has superseded is left out, unless it was named.
 */
export async function dependenciesFirst(
  link: QueueLink,
  ids: readonly string[],
  call: CallOptions,
  isNamed: boolean,
): Promise<string[]> {
  const left = new Map<string, readonly string[]>()
  for (let at = 0; at < ids.length; at += maxRead) {
    const some = ids.slice(at, at + maxRead).map((id) => keySegment('id', id))
    for (const job of await link.jobs.get(link.queue, some, call))
      if (job?.state === 'dead' && (isNamed || noteOf(job).isSuperseded !== true))
        left.set(job.id, headerIn(job.body).after ?? [])
  }
  const take = (id: string): string[] => {
    const after = left.get(id)
    if (after === undefined) return []
    left.delete(id)
    return [...after.flatMap(take), nameOfSegment(id)]
  }
  return [...left.keys()].flatMap(take)
}
