// Maps keys to positions, of which each shard owns a set. Stored data depends on every line of this file.
//
//     range                    the key itself
//     hash, consistent-hash    four bytes: the hash of the key, or of its `{tag}`
//     directory                the hash of its first segment, and then that segment
import { type ByteString, prefixEnd } from '../../../core/base/bytes.ts'
import { textHash } from '../../../core/base/text-hash.ts'
import type { Division } from '../../../core/contracts/shards.ts'
import type { KeyRange } from '../../../core/contracts/store.ts'
import type { Position } from './spans.ts'

// Matches the prefix of a block's keys, such as `/althing/cron/`, or of one lock, semaphore, election, queue or
// topic, such as `/althing/locks/NAME/`. Those keys share a position, because the block compares their revisions.
const blockPrefix =
  /^\/althing\/(?:(?:locks|semaphores|elections|queues|topics)\/[^/]*|(?!(?:locks|semaphores|elections|queues|topics)\/)[^/]*)\//
export const maxHashes = 2 ** 32

export function positionOf(by: Division, key: ByteString): Position {
  const prefix = decidingPrefix(by, key)
  if (by === 'range') return prefix ?? key
  if (by === 'directory') return directoryPosition(prefix === undefined ? key : prefix.slice(0, -1))
  if (prefix === undefined) return hashPosition(hashOf(key))
  return hashPosition(hashOf(prefix.endsWith('}') ? prefix.slice(prefix.indexOf('{') + 1, -1) : prefix))
}

/** Returns the position that all keys of a range share, or `undefined` if they may have different ones. */
export function onePositionOf(by: Division, { key, end }: KeyRange): Position | undefined {
  if (end === undefined || (end !== null && end <= `${key}\0`)) return positionOf(by, key)
  const prefix = decidingPrefix(by, key)
  const isInside = prefix !== undefined && end !== null && end <= (prefixEnd(prefix) as ByteString)
  return isInside ? positionOf(by, key) : undefined
}

/** Returns a directory's position. `acme` and `/acme` are the same directory. */
export function directoryPosition(directory: ByteString): Position {
  const name = directory.startsWith('/') ? directory.slice(1) : directory
  return hashPosition(hashOf(name)) + name
}

export function hashPosition(hash: number): Position {
  return String.fromCharCode(hash >>> 24, (hash >>> 16) & 255, (hash >>> 8) & 255, hash & 255)
}

/** Returns the hash that a position starts with. `null` is the end of the position space. */
export function hashAt(position: Position | null): number {
  if (position === null) return maxHashes
  let hash = 0
  for (let i = 0; i < 4; i++) hash = hash * 256 + (position.charCodeAt(i) || 0)
  return hash
}

export function hashOf(bytes: ByteString): number {
  return textHash(bytes) >>> 0
}

/** Returns the prefix that alone decides the key's position, or `undefined` if the whole key does. */
function decidingPrefix(by: Division, key: ByteString): ByteString | undefined {
  if (key.startsWith('/althing/')) return blockPrefix.exec(key)?.[0]
  if (by === 'range') return undefined
  if (by === 'directory') {
    const slash = key.indexOf('/', 1)
    return slash < 0 ? undefined : key.slice(0, slash + 1)
  }
  const open = key.indexOf('{')
  const close = open < 0 ? -1 : key.indexOf('}', open)
  return close > open + 1 ? key.slice(0, close + 1) : undefined
}
