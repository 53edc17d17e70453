// How a live stream is stored. An attempt is one call of `produce`. All its keys share one lease, whose TTL is the
// retention; `live-leases.ts` has the exception.
//
// - heads/NAME: the current attempt, its state and its newest chunks
// - pages/ID/END: older chunks of attempt ID, up to position END; never rewritten
// - pages/ID/large/POSITION/OFFSET: a piece of a chunk that is too large for a page
// - pages/ID/index: the parts that were appended, and the id that this one replaced
//
// An attempt that only appends keeps the id and the lease. Every small chunk passes through the head, so a follower
// that keeps up reads no pages. A head or page has either `chunks` or `groups`: see `joined-chunks.ts`.
import { bytesFromText, type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import { sortable } from '../../../core/block/expiry.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import { randomId } from '../../../core/block/names.ts'
import { type AlthingError, invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { Compare, KeyValue, Operation } from '../../../core/contracts/store.ts'
import { valueJson } from '../../../core/contracts/values.ts'
import type { World } from '../../../core/contracts/world.ts'
import { livePagesPrefix } from '../bus-keys.ts'
import { type ChunkGroup, chunksOfGroups, joinedChunks } from './joined-chunks.ts'
import type { LiveSnapshot } from './live-types.ts'

export interface Page {
  /** The position of the first chunk. */
  readonly start: number
  readonly chunks: readonly unknown[]
}

export interface Head extends Page {
  /** Random, and new whenever chunks are replaced. {@link onlyGrew} relies on the order of fields up to `writer`. */
  readonly id: string
  readonly attempt: number
  readonly token: number
  readonly state: LiveSnapshot['state']
  /** A random id of the appending attempt. It is set until the last part is complete. */
  readonly writer?: string | undefined
  /** The size of all chunks, once the last attempt has finished. */
  readonly bytes?: number | undefined
  readonly error?: string | undefined
  readonly erasedMs?: number
  /** Set if other streams have the same pages: the key of its use in `shared-texts.ts`. */
  readonly use?: string
  /** True while the stream has the long lease of an unfinished workflow run. False: a resumed run needs one. */
  readonly isHeld?: boolean | undefined
  /**
   * Set if a workflow's run has ended the stream: that run's start, and the state to which a resume returns.
   * `isKept`: its keys have their final leases. A head that outlasts the pages has no chunks.
   */
  readonly run?:
    | { readonly startedMs: number; readonly state: Head['state']; readonly isKept?: true }
    | undefined
}

export type StoredHead = Pick<KeyValue, 'value' | 'lease' | 'modRevision'>

export function emptyHead(world: World): Head {
  return { id: randomId(world), attempt: 0, token: 0, state: 'open', start: 0, chunks: [] }
}

/** True if a workflow run has only reserved the stream. */
export function isUnstarted({ isHeld, attempt, state }: Head): boolean {
  return isHeld === true && attempt === 0 && state === 'open'
}

export function textOf(chunk: unknown): string {
  return valueJson('chunk', chunk)
}

/** The chunks that one call of `produce` has appended. */
export interface Part {
  /** Names the work. Another `run` of it replaces this part. */
  readonly name: string
  readonly run: string
  /** The tag of the workflow step that wrote it. */
  readonly step?: string | undefined
  readonly token: number
  readonly start: number
}

export interface Index {
  readonly former?: string | undefined
  readonly parts: Part[]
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

export function piecesRange(id: string, position: number): KeySpan {
  return prefixRange(`${livePagesPrefix}${id}/large/${position}/`)
}

export function indexKey(id: string): string {
  return `${livePagesPrefix}${id}/index`
}

/** The field of a head or page that holds these chunks, which are already JSON. */
export function chunksField(chunks: readonly string[]): string {
  const groups = joinedChunks(chunks)
  return groups === undefined ? `"chunks":[${chunks.join(',')}]` : `"groups":[${groups}]`
}

export function withChunks(record: Omit<Head | Page, 'chunks'>, field: string): Uint8Array {
  return bytesFromText(`${JSON.stringify(record).slice(0, -1)},${field}}`)
}

export function putHead(
  key: string,
  { chunks, ...head }: Head,
  lease: number,
): Extract<Operation, { op: 'put' }> {
  return { op: 'put', key, value: withChunks(head, chunksField(chunks.map(textOf))), lease }
}

export function pageIn(kv: Pick<KeyValue, 'value'>): Page {
  const stored = recordIn<Page & { readonly groups?: readonly ChunkGroup[] }>(kv)
  if (stored.groups === undefined) return stored
  const { groups, ...page } = stored
  return { ...page, chunks: chunksOfGroups(groups) }
}

export function headIn(kv: Pick<KeyValue, 'value'>): Head {
  return pageIn(kv) as Head
}

/** Holds however often the attempt has written, so that a fast stale writer cannot starve its successor. */
export function belongsTo(key: string, id: string): Compare[] {
  return startsWith(key, `{"id":"${id}"`)
}

/** Like {@link belongsTo}, but fails once the part is complete, or the stream has ended. */
export function onlyGrew(key: string, { id, attempt, token, state, writer }: Head): Compare[] {
  return startsWith(key, JSON.stringify({ id, attempt, token, state, writer }).slice(0, -1))
}

/** Compares the start of a head's JSON. `-` is the character after `,`. */
function startsWith(key: string, fields: string): Compare[] {
  return [
    { target: 'value', key, op: '>', value: bytesFromText(`${fields},`) },
    { target: 'value', key, op: '<', value: bytesFromText(`${fields}-`) },
  ]
}

export function eventId(id: string, position: number): string {
  return `${id}.${position}`
}

/** Parses an event's id. Throws `invalid-argument`. */
export function cursorOf(after: string | undefined): Cursor | typeof endId | undefined {
  if (after === undefined || after === '') return undefined
  if (after === endId) return endId
  const match = typeof after === 'string' ? /^([0-9a-f]{16})\.(\d{1,9})$/.exec(after) : null
  if (match === null) throw invalidArgument('after', after, 'the id of an event of this stream')
  return { id: match[1] as string, position: Number(match[2]) }
}

export function superseded(): AlthingError {
  return refusal(
    'stale-token',
    'this attempt no longer owns the live stream: it was replaced or ended, for example by a retry of the same job',
  )
}

export function expired(): AlthingError {
  return refusal(
    'lost',
    'the live stream expired because this process could not renew it within its retention',
  )
}
