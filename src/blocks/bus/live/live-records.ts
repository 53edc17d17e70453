/**
 * A live stream in the store. All keys of an attempt share one lease, whose TTL is the retention.
 *
 *     heads/NAME      the current attempt, its state and its newest chunks
 *     pages/ID/END    older chunks of attempt ID, up to position END; never rewritten
 *
 * Every chunk passes through the head, so a follower that keeps up reads no pages.
 */
import { bytesFromText } from '../../../core/base/bytes.ts'
import { sortable } from '../../../core/block/expiry.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { Compare } from '../../../core/contracts/store.ts'
import { livePagesPrefix } from '../bus-keys.ts'
import type { LiveSnapshot } from './live-types.ts'

export interface Page {
  /** The position of the first chunk. */
  readonly start: number
  readonly chunks: readonly unknown[]
}

export interface Head extends Page {
  /** Random, and new for each attempt. It must be the first field: see {@link belongsTo}. */
  readonly id: string
  readonly attempt: number
  readonly token: number
  readonly state: LiveSnapshot['state']
  readonly error?: string | undefined
}

/** A follower has received `position` chunks of attempt `id`. */
export interface Cursor {
  readonly id: string
  readonly position: number
}

/** The id of every `end` event. */
export const endId = 'end'

export function pageKey(id: string, end: number): string {
  return `${livePagesPrefix}${id}/${sortable(end)}`
}

/** Encodes a head or a page from chunks that are already JSON. */
export function withChunks(record: Omit<Head | Page, 'chunks'>, chunks: readonly string[]): Uint8Array {
  return bytesFromText(`${JSON.stringify(record).slice(0, -1)},"chunks":[${chunks.join(',')}]}`)
}

/** Holds however often the attempt has written, so a fast stale writer cannot starve its successor. */
export function belongsTo(key: string, id: string): Compare[] {
  return [
    { target: 'value', key, op: '>', value: bytesFromText(`{"id":"${id}"`) },
    { target: 'value', key, op: '<', value: bytesFromText(`{"id":"${id}#`) },
  ]
}

export function eventId(id: string, position: number): string {
  return `${id}.${position}`
}

/** Throws `invalid-argument`. */
export function cursorOf(after: string | undefined): Cursor | typeof endId | undefined {
  if (after === undefined || after === '') return undefined
  if (after === endId) return endId
  const match = typeof after === 'string' ? /^([0-9a-f]{16})\.(\d{1,9})$/.exec(after) : null
  if (match === null) throw invalidArgument('after', after, 'the id of an event of this stream')
  return { id: match[1] as string, position: Number(match[2]) }
}
