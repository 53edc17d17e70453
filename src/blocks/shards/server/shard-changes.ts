// Reads pages of a shard's changes or keys in their wire format, for watches and key transfers.
import type { ByteString } from '../../../core/base/bytes.ts'
import type { KeyRange, KeyValue, WatchEvent } from '../../../core/contracts/store.ts'
import { positionOf } from '../model/division.ts'
import { bytesOfEvent } from '../model/shard-history.ts'
import type { ShardModel } from '../model/shard-model.ts'
import { holds, type Spans } from '../model/spans.ts'
import { compacted, eventKey, eventRevision, keyValueBytes } from '../../../core/model/key-space.ts'
import { walkKeys } from '../../../core/model/layered-versions.ts'
import { decodeWatchEvent, encodeWatchEvent, list, uint } from '../../../core/model/wire.ts'

/** A page ends with the revision that takes it past this size. */
const pageBytes = 512 * 1024
/** A revision that takes a page past this size is reported as compacted, so the reader lists the keys instead. */
const maxAnswerBytes = 8 * 1024 * 1024
/** The most keys that one page of a scan examines. */
const maxScannedKeys = 8_192

export const allKeys: KeyRange = { key: '', end: null }

/** A shard's changes to a range, complete up to `revision`. */
export interface ShardChanges {
  readonly epoch: number
  readonly revision: number
  /** Whether the page was full before it reached the newest revision. */
  readonly more: boolean
  readonly events: readonly WatchEvent[]
}

/** Returns a page of changes as `[epoch, revision, more, events]`. Throws `compacted` if they are no longer kept. */
export function changesAfter(
  model: ShardModel,
  { range, after, previous }: { range: KeyRange; after: number; previous: boolean },
  spans?: Spans,
): unknown {
  const { history, ownership } = model.keys
  if (after < history.floor) throw compacted(after, history.floor)
  // Above this revision, a prepared transaction may still insert changes.
  const settledRevision = model.settledRevision(range)
  const events: unknown[] = []
  let bytes = 0
  let lastRevision = after
  for (const change of history.after(after, range)) {
    const revision = eventRevision(change)
    if (revision > settledRevision) break
    if (spans !== undefined && !holds(spans, positionOf(ownership.by, eventKey(change)))) continue
    if (bytes > pageBytes && revision > lastRevision) return [ownership.epoch, lastRevision, true, events]
    const event = previous ? change : { ...change, previous: undefined }
    bytes += bytesOfEvent(event)
    if (bytes > maxAnswerBytes) throw compacted(after, revision)
    events.push(encodeWatchEvent(event))
    lastRevision = revision
  }
  return [ownership.epoch, Math.max(after, settledRevision), false, events]
}

export function decodeChanges(wire: unknown): ShardChanges {
  const [epoch, revision, more, events] = list(wire, 'a list of the changes of a shard')
  return {
    epoch: uint(epoch, 'epoch'),
    revision: uint(revision, 'revision'),
    more: more === true,
    events: list(events, 'events').map(decodeWatchEvent),
  }
}

/** Returns a page of the current keys in `spans`, encoded as puts, and the key to continue from or `null`. */
export function scanPage(model: ShardModel, spans: Spans, from: ByteString): unknown {
  const { versions, ownership } = model.keys
  const events: unknown[] = []
  let bytes = 0
  let scanned = 0
  let next: ByteString | null = null
  for (const key of walkKeys(versions, { key: from, end: null })) {
    if (bytes > pageBytes || scanned === maxScannedKeys) {
      next = key
      break
    }
    scanned++
    if (!holds(spans, positionOf(ownership.by, key))) continue
    const kv = versions.get(key) as KeyValue
    events.push(encodeWatchEvent({ type: 'put', kv }))
    bytes += keyValueBytes(kv)
  }
  return [[ownership.epoch, model.settledRevision(allKeys), next !== null, events], next]
}
