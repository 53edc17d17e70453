import { type ByteString, prefixRange, type KeySpan } from '../../core/base/bytes.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { nameOfSegment } from '../../core/block/names.ts'

/**
 * The keys of a node at depth D (two characters) and PATH, whose names are percent-encoded: with the depth in front the children of a node, and they alone, stand side by side.
 *
 * - `/althing/tree/nodes/D/PATH`: the node: its kind, and its data.
 * - `/althing/tree/children/D/PATH`: how many children it has had: there as soon as it has had one.
 * - `/althing/tree/children/D/PATH NOTE`: its {@link Note}s. They follow the counter, so one range reads them all, and a role for the counter covers them.
 * - `/althing/tree/containers/D/PATH`: that it ends by itself when it is empty, for those who clear such nodes away.
 */
export const treePrefix: ByteString = '/althing/tree/'
export const nodesPrefix: ByteString = '/althing/tree/nodes/'
export const containersPrefix: ByteString = '/althing/tree/containers/'
const childrenPrefix: ByteString = '/althing/tree/children/'

/**
 * Each note has its own key, so that changes which do not depend on each other do not conflict.
 *
 * - `facts`: what is given at creation, and the ACL.
 * - `set`: when the data was last set.
 * - `left`: when a child last went.
 * - `steps`: what the last `multi` did here and below, in order.
 */
export type Note = 'facts' | 'set' | 'left' | 'steps'

const maxDepth = 1_000
/** With the longest prefix and suffix, a key stays below 4,096 bytes. */
const maxEncodedBytes = 4_000
const allowed = `'/' or up to ${maxDepth} names, each after a '/', of ${maxEncodedBytes} bytes in all when percent-encoded; no control characters, no '.' and no '..'`
// oxlint-disable-next-line no-control-regex -- control characters are what is looked for
const forbidden = /[\u0000-\u001f\u007f\ud800-\udfff]|\/\.{0,2}(?:\/|$)/u
/** Most paths are like this: nothing is forbidden, and nothing needs encoding. */
const plain = /^(?:\/[\w-][\w.-]*)+$/

/** `D/PATH`; undefined for text that is no path. */
function placeIfAny(path: string): ByteString | undefined {
  if (path === '/') return '00'
  if (typeof path !== 'string' || path.length > maxEncodedBytes) return undefined
  const isPlain = plain.test(path)
  if (!isPlain && (!path.startsWith('/') || forbidden.test(path))) return undefined
  const encoded = isPlain ? path : path.split('/').map(encodeURIComponent).join('/')
  const depth = depthOf(path)
  return depth > maxDepth || encoded.length > maxEncodedBytes ? undefined : depthText(depth) + encoded
}

export function isPath(path: string): boolean {
  return placeIfAny(path) !== undefined
}

/** Throws `invalid-argument`, as do all functions here that make keys. */
export function checkPath(path: string): void {
  placeOf(path)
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
  return nodesPrefix + placeOf(path)
}

export function counterKey(path: string): ByteString {
  return childrenPrefix + placeOf(path)
}

export function noteKey(path: string, note: Note): ByteString {
  return `${counterKey(path)} ${note}`
}

/** The counter and the notes. A space sorts before every character of an encoded name. */
export function besideRange(path: string): KeySpan {
  const key = counterKey(path)
  return { key, end: `${key}!` }
}

/** A {@link besideRange} without the `steps`, which are large, and of use only to watchers. */
export function stateRange(path: string): KeySpan {
  const key = counterKey(path)
  return { key, end: `${key} steps` }
}

/** Of a key in a {@link besideRange}. */
export function noteOf(key: ByteString): Note | 'counter' {
  const space = key.lastIndexOf(' ')
  return space === -1 ? 'counter' : (key.slice(space + 1) as Note)
}

export function containerKey(path: string): ByteString {
  return containersPrefix + placeOf(path)
}

/** The keys of the nodes so many levels below. */
export function childrenRange(path: string, levels = 1): KeySpan {
  return prefixRange(`${nodesPrefix}${depthText(depthOf(path) + levels)}${placeOf(path).slice(2)}/`)
}

/** The path of a node or container by its key. */
export function pathOf(key: ByteString, prefix: ByteString): string {
  return `/${nameOfSegment(key.slice(prefix.length + 3))}`
}

export function nameOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}

export function isWithin(path: string, top: string): boolean {
  return top === '/' || path === top || path.startsWith(`${top}/`)
}

function placeOf(path: string): ByteString {
  const place = placeIfAny(path)
  if (place === undefined) throw invalidArgument('path', path, allowed)
  return place
}

/** `00` to `99`, and then from `a0` on in base 36. */
function depthText(depth: number): string {
  if (depth < 10) return `0${depth}`
  return depth < 100 ? String(depth) : (depth + 260).toString(36)
}
