import { type ByteString, prefixRange, type KeySpan } from '../../core/base/bytes.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { nameOfSegment } from '../../core/block/names.ts'

/**
 * Maps tree paths to store keys. D is a node's depth (two characters), and PATH has percent-encoded names. With the
 * depth in front, one range holds exactly the children of a node.
 *
 * - `/althing/tree/nodes/D/PATH`: the node's kind and data.
 * - `/althing/tree/children/D/PATH`: the counter of its children, which exists once it has had one.
 * - `/althing/tree/children/D/PATH NOTE`: its {@link Note}s. They follow the counter, so one range reads them all,
 *   and a permission for the counter covers them.
 * - `/althing/tree/containers/D/PATH`: marks a node that a sweep deletes once it is empty.
 */
export const treePrefix: ByteString = '/althing/tree/'
export const nodesPrefix: ByteString = '/althing/tree/nodes/'
export const containersPrefix: ByteString = '/althing/tree/containers/'
const childrenPrefix: ByteString = '/althing/tree/children/'

/**
 * A note is a side key with metadata of a node. Separate keys keep independent changes from conflicting.
 *
 * - `facts`: what was given at creation, and the ACL.
 * - `set`: when the data was last set.
 * - `left`: when a child was last deleted.
 * - `steps`: what the last `multi` did here and below, in order.
 */
export type Note = 'facts' | 'set' | 'left' | 'steps'

const maxDepth = 1_000
/** With the longest prefix and suffix, a key stays below 4,096 bytes. */
const maxEncodedBytes = 4_000
const allowed = `'/' or up to ${maxDepth} names, each after a '/', of ${maxEncodedBytes} bytes in all when percent-encoded; no control characters, no '.' and no '..'`
// oxlint-disable-next-line no-control-regex -- control characters are what is looked for
const forbidden = /[\u0000-\u001f\u007f\ud800-\udfff]|\/\.{0,2}(?:\/|$)/u
/** Matches the common paths that are valid and need no encoding. */
const plain = /^(?:\/[\w-][\w.-]*)+$/

/** Returns `D/PATH`, or `undefined` if the text is not a valid path. */
function tryEncodePath(path: string): ByteString | undefined {
  if (path === '/') return '00'
  if (typeof path !== 'string' || path.length > maxEncodedBytes) return undefined
  const isPlain = plain.test(path)
  if (!isPlain && (!path.startsWith('/') || forbidden.test(path))) return undefined
  const encoded = isPlain ? path : path.split('/').map(encodeURIComponent).join('/')
  const depth = depthOf(path)
  return depth > maxDepth || encoded.length > maxEncodedBytes ? undefined : depthText(depth) + encoded
}

export function isPath(path: string): boolean {
  return tryEncodePath(path) !== undefined
}

/** Throws `invalid-argument` for an invalid path, as do all functions here that make keys. */
export function checkPath(path: string): void {
  encodePath(path)
}

export function depthOf(path: string): number {
  if (path === '/') return 0
  let depth = 0
  for (let at = 0; at !== -1; at = path.indexOf('/', at + 1)) depth++
  return depth
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(1, path.lastIndexOf('/')))
}

export function nodeKey(path: string): ByteString {
  return nodesPrefix + encodePath(path)
}

export function counterKey(path: string): ByteString {
  return childrenPrefix + encodePath(path)
}

export function noteKey(path: string, note: Note): ByteString {
  return `${counterKey(path)} ${note}`
}

/** The range of a node's counter and notes. A space sorts before every character of an encoded name. */
export function besideRange(path: string): KeySpan {
  const key = counterKey(path)
  return { key, end: `${key}!` }
}

/** A {@link besideRange} without the `steps` note, which is large and which only watchers need. */
export function stateRange(path: string): KeySpan {
  const key = counterKey(path)
  return { key, end: `${key} steps` }
}

/** Tells what a key in a {@link besideRange} holds. */
export function noteOf(key: ByteString): Note | 'counter' {
  const space = key.lastIndexOf(' ')
  return space === -1 ? 'counter' : (key.slice(space + 1) as Note)
}

export function containerKey(path: string): ByteString {
  return containersPrefix + encodePath(path)
}

/** The range of the nodes that are `levels` below `path`. */
export function childrenRange(path: string, levels = 1): KeySpan {
  return prefixRange(`${nodesPrefix}${depthText(depthOf(path) + levels)}${encodePath(path).slice(2)}/`)
}

/** Returns the path in the key of a node or container. */
export function pathOf(key: ByteString, prefix: ByteString): string {
  return `/${nameOfSegment(key.slice(prefix.length + 3))}`
}

export function nameOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}

export function isWithin(path: string, top: string): boolean {
  return top === '/' || path === top || path.startsWith(`${top}/`)
}

function encodePath(path: string): ByteString {
  const encodedPath = tryEncodePath(path)
  if (encodedPath === undefined) throw invalidArgument('path', path, allowed)
  return encodedPath
}

/** Encodes a depth in two characters that sort in order: `00` to `99`, then base 36 from `a0` (100 + 260). */
function depthText(depth: number): string {
  if (depth < 10) return `0${depth}`
  return depth < 100 ? String(depth) : (depth + 260).toString(36)
}
