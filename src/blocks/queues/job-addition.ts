import { putJson } from '../../core/block/key-operations.ts'
import type { JobToAdd } from '../../core/contracts/job-store.ts'
import type { Operation } from '../../core/contracts/store.ts'
import { markWrites } from './endings.ts'
import { ownedJob } from './job-endings.ts'
import { headerIn, type JobHeader } from './job-record.ts'
import type { QueueKeys } from './queue-keys.ts'

/** A new job, and the writes that must commit with it. */
export interface Addition {
  readonly job: JobToAdd & { readonly id: string }
  readonly writes: readonly Operation[]
}

export type Start = Pick<JobToAdd, 'state' | 'delayMs' | 'atMs'>

const atOnce: Start = { state: 'waiting' }
const blocked: Start = { state: 'blocked' }
const none: readonly Operation[] = []

/** Builds a job from its body. `isFresh`: it was added just now, so its delay runs in full, whatever the clocks say. */
export function additionOf(
  keys: QueueKeys,
  id: string,
  body: string,
  nowMs: number,
  isFresh: boolean,
  header = headerIn(body),
): Addition {
  const { key, priority, after, atMs: addedMs, uniqueUntilMs } = header
  const isBlocked = after !== undefined && after.length > 0
  const { state, delayMs, atMs } = isBlocked ? blocked : startOf(header, nowMs, isFresh)
  const uniqueForMs = uniqueUntilMs && Math.max(0, Math.ceil(uniqueUntilMs - Math.max(addedMs, nowMs)))
  // This key makes a worker look up the job's dependencies.
  const writes = isBlocked ? [putJson(keys.of('after/due/new', id), true)] : none
  const owned = header.owner && ownedJob(keys, { id, body })
  return {
    job: { id, body, key: key && encodeURIComponent(key), priority, state, delayMs, atMs, uniqueForMs },
    writes: owned === undefined ? writes : [...writes, ...markWrites(owned)],
  }
}

/** Returns a job's first state. For a job that is not fresh, the wall clock tells how much of its delay is left. */
export function startOf({ notBeforeMs, delayMs }: JobHeader, nowMs: number, isFresh: boolean): Start {
  if (notBeforeMs === undefined) return atOnce
  if (delayMs === undefined) return notBeforeMs > nowMs ? { state: 'delayed', atMs: notBeforeMs } : atOnce
  const leftMs = isFresh ? delayMs : Math.min(delayMs, notBeforeMs - nowMs)
  return leftMs > 0 ? { state: 'delayed', delayMs: Math.ceil(leftMs) } : atOnce
}
