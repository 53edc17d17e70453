// Runs reads and writes on a leaderless replica's own state, once it has all the data that the call must see.
import type { ByteString } from '../../core/base/bytes.ts'
import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import { storeLimits } from '../../core/contracts/store.ts'
import { holds } from '../clocks/dotted-versions.ts'
import { batchBytes, type CopyState, itemOverheadBytes, type Slot } from './copy-state.ts'
import type { Core } from './core.ts'
import { bytesOf, type Entry, type Item, newest, type Version } from './entry.ts'
import type { ClearRequest, ReadRequest, WriteRequest } from './requests.ts'
import { merged, noStamps, raised, stampsPerMs } from './stamps.ts'

export interface Page {
  readonly items: readonly Item[]
  readonly count: number
  readonly more: boolean
}

/** A put is refused if it would leave more siblings (concurrent versions) than this. */
const maxSiblings = 32
/** It is also refused if the remaining siblings would be larger than this. */
const maxSiblingBytes = storeLimits.valueBytesMax

/** The most keys of a range that one call deletes. */
const maxClearedKeys = 1_000

export function isOneKey({ key, end }: { key: ByteString; end: ByteString | null }): boolean {
  return end === `${key}\0`
}

export function readPage(
  state: CopyState,
  range: Pick<ReadRequest, 'key' | 'end' | 'limit' | 'isDescending' | 'keysOnly'>,
  maxBytes = storeLimits.rangeReplyBytesMax / 2,
): Page {
  const { key, end, limit, isDescending, keysOnly } = range
  const items: Item[] = []
  let live = 0
  let bytes = 0
  const visit = ({ entry }: Slot, at: ByteString): boolean => {
    if (live >= limit || bytes >= maxBytes) return false
    items.push([at, entry])
    if (newest(entry).value === undefined) return true
    live += 1
    bytes += (keysOnly ? at.length : bytesOf([at, entry])) + itemOverheadBytes
    return true
  }
  if (isDescending) state.slots.scanBackwards(key, end, visit)
  else state.slots.scan(key, end, visit)
  const count = state.count(key, end)
  return { items, count, more: live < count }
}

/** Reads the current entries of the keys that a write is about to change. */
export function pageBefore(state: CopyState, { key, end }: WriteRequest | ClearRequest): Page {
  return readPage(
    state,
    { key, end, limit: maxClearedKeys, isDescending: false, keysOnly: false },
    batchBytes,
  )
}

export function siblingsRefusal(state: CopyState, request: WriteRequest): AlthingError | undefined {
  const versions = siblingsLeft(state.get(request.key), request)
  const bytes = versions.reduce((sum, { value }) => sum + (value?.byteLength ?? 0), 0)
  if (versions.length <= maxSiblings && bytes <= maxSiblingBytes) return undefined
  return refusal(
    'conflict',
    `the key has ${versions.length} siblings of ${bytes} bytes, but the limits are ${maxSiblings} siblings and ${maxSiblingBytes} bytes: read its siblings, and write a value that replaces them`,
  )
}

/** Writes a new version of each affected key, stamped later than `minStamp`. Returns the new entries. */
export function writeOwn(
  core: Core,
  request: WriteRequest | ClearRequest,
  before: Page,
  minStamp: number,
): Item[] {
  const { state, self } = core
  const { keepsSiblings, after, wallMs } = request
  const keys =
    request.op === 'write'
      ? [request.key]
      : before.items.filter(([, entry]) => newest(entry).value !== undefined).map(([key]) => key)
  return keys.map((key) => {
    const stamp = Math.max(core.clock + 1, minStamp + 1, Math.floor(wallMs) * stampsPerMs)
    const own = state.get(key)
    state.hearOf(self, stamp)
    state.know(raised(noStamps, self, stamp))
    const value = request.op === 'write' ? request.value : undefined
    const siblings = request.op === 'write' ? siblingsLeft(own, request) : []
    // The write has seen all that this replica has. That covers purged tombstones, and makes `seen` its causes.
    const seen = merged(state.known, own?.seen ?? noStamps)
    const entry = { seen, versions: [{ writer: self, stamp, value, after }, ...siblings], keepsSiblings }
    if (request.op === 'write' && request.replaces !== undefined && siblings.length > 0) state.conflicts += 1
    state.set(key, entry)
    return [key, entry]
  })
}

/** The concurrent versions of a key that survive a write. */
function siblingsLeft(own: Entry | undefined, { keepsSiblings, replaces, value }: WriteRequest): Version[] {
  if (own === undefined || !keepsSiblings) return []
  if (replaces !== undefined) return own.versions.filter((version) => !holds({ versions: replaces }, version))
  return value === undefined ? [] : own.versions.slice(1)
}
