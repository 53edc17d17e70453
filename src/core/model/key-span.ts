import type { ByteString } from '../base/bytes.ts'
import type { KeyRange, KeyValue, WatchEvent } from '../contracts/store.ts'

/** A key range with an explicit end. */
export interface KeySpan {
  readonly key: ByteString
  readonly end: ByteString | null
}

export const everyKey: KeySpan = { key: '', end: null }

export function spanOf(range: KeyRange): KeySpan {
  return { key: range.key, end: rangeEnd(range) }
}

/** Returns the intersection of two spans, or `undefined` if it is empty. */
export function overlap(a: KeySpan, b: KeySpan): KeySpan | undefined {
  const key = a.key > b.key ? a.key : b.key
  const end = a.end === null || (b.end !== null && b.end < a.end) ? b.end : a.end
  return end === null || key < end ? { key, end } : undefined
}

/** The size of a key in a reply: its name, its value, and roughly its numbers on the wire. */
export function keyValueBytes(kv: KeyValue): number {
  return kv.key.length + kv.value.byteLength + 32
}

export function eventRevision(event: WatchEvent): number {
  return event.type === 'put' ? event.kv.modRevision : event.modRevision
}

export function eventKey(event: WatchEvent): ByteString {
  return event.type === 'put' ? event.kv.key : event.key
}

/** Returns a range's exclusive end. For a single key, that is the key's successor. */
export function rangeEnd(range: KeyRange): ByteString | null {
  return range.end === undefined ? `${range.key}\u0000` : range.end
}

export function isInRange(key: ByteString, from: ByteString, end: ByteString | null): boolean {
  return key >= from && (end === null || key < end)
}

/** Compares events for `sort`, in the order of {@link isEarlier}. */
export function byRevisionAndKey(a: WatchEvent, b: WatchEvent): number {
  return eventRevision(a) - eventRevision(b) || (eventKey(a) < eventKey(b) ? -1 : 1)
}

/** Orders events as the history does: by revision, then by key. */
export function isEarlier(a: WatchEvent, b: WatchEvent): boolean {
  const later = eventRevision(b) - eventRevision(a)
  return later === 0 ? eventKey(a) < eventKey(b) : later > 0
}
