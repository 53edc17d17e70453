import { createHash } from 'node:crypto'
import { type Append, lastVersionOf } from './event-types.ts'

/** A repeated append ID is recognized within this many of a stream's newest events. */
export const idsRemembered = 100
const hashChars = 4

/**
 * Short hashes of the IDs of a stream's newest appends, so that a new ID needs no search of the topic.
 * A head without the list starts one, which is trusted once it covers enough events.
 */
export interface RecentIds {
  /** The stream's version when the list was started. */
  readonly since: number
  /** The stream's version after the last listed append. */
  readonly version: number
  readonly hashes: string
}

export function withId(ids: RecentIds | undefined, append: Append): RecentIds {
  const before = append.version - 1
  const { since, hashes } = ids?.version === before ? ids : { since: before, hashes: '' }
  const newest = (hashes + hashOf(append.id)).slice(-idsRemembered * hashChars)
  return { since, version: lastVersionOf(append), hashes: newest }
}

/** Whether no recent append has this ID. If false, the topic must be searched. */
export function isSurelyNew(id: string, ids: RecentIds | undefined, version: number): boolean {
  const isComplete = ids?.version === version && ids.since <= Math.max(0, version - idsRemembered)
  return isComplete && !ids.hashes.includes(hashOf(id))
}

export function hashOf(id: string): string {
  return createHash('sha256').update(id).digest('base64url').slice(0, hashChars)
}
