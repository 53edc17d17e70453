// A wide transaction has room for the largest request of etcd or ZooKeeper, and may draw sequence numbers when it is
// applied. Unlike a bulk transaction, it has a session and replies, and every replica validates it.
import { type ByteString, bytesFromText } from '../base/bytes.ts'
import { objectFromBytes } from '../base/json-bytes.ts'
import { invalidArgument, refusal } from '../contracts/errors.ts'
import type { KeyRange, KeyValue } from '../contracts/store.ts'
import type { TxnKeys, TxnMutation } from './txn.ts'

/** With its encoding, a transaction within these limits fits in one frame of the transport. */
export const wideLimits = {
  valueBytesMax: 4 * 1024 * 1024,
  txnOperationsMax: 192 * 1024,
  txnBytesMax: 13 * 1024 * 1024,
} as const

/**
 * A sequence counter's stored value. `next` is its next number as of the key's version `at`, and each later version
 * with this value counts one more. `cversion` is ZooKeeper's count of changes to a node's children.
 */
export interface Counter {
  readonly cversion: number
  readonly next: number
  readonly at?: number
}

/**
 * Describes keys whose names end in a sequence number taken from a counter. If the counter has advanced since
 * the transaction was built, those numbers and the counter's new value increase by the same amount.
 */
export interface Numbering {
  /** The index in `then` of the operation that writes the counter. */
  readonly put: number
  /** The counter's value when the transaction was planned. */
  readonly from: number
  /** The indexes of the conditions whose keys are numbered. The number is the key's last ten digits. */
  readonly compare: readonly number[]
  readonly then: readonly number[]
}

const digits = 10
const zeroCode = 0x30
const closingBrace = 0x7d
const counterLabels = ['{"cversion":', ',"next":', ',"at":']

export function encodeCounter(cversion: number, next: number, at: number): Uint8Array {
  return bytesFromText(`{"cversion":${cversion},"next":${next},"at":${at}}`)
}

/** Parses what {@link encodeCounter} writes. It runs twice for each new child, and `JSON.parse` is far slower. */
function plainCounter(value: Uint8Array): Counter | undefined {
  const numbers: number[] = []
  let offset = 0
  for (const label of counterLabels) {
    for (let i = 0; i < label.length; i++, offset++)
      if (value[offset] !== label.charCodeAt(i)) return undefined
    const start = offset
    let number = 0
    for (; isDigit(value[offset] ?? 0); offset++) number = 10 * number + (value[offset] ?? 0) - zeroCode
    if (offset === start || !Number.isSafeInteger(number)) return undefined
    numbers.push(number)
  }
  const [cversion = 0, next = 0, at = 0] = numbers
  const isWhole = offset === value.length - 1 && value[offset] === closingBrace
  return isWhole && at > 0 ? { cversion, next, at } : undefined
}

function isDigit(code: number): boolean {
  return code >= zeroCode && code <= zeroCode + 9
}

/** Returns where the last ten digits of a key begin, or -1 if it has fewer. */
function numberAt(key: ByteString): number {
  let end = key.length
  while (end > 0 && !isDigit(key.charCodeAt(end - 1))) end--
  for (let at = end - digits; at < end; at++) if (!isDigit(key.charCodeAt(at))) return -1
  return end - digits
}

/** Throws `corrupt`. */
export function counterFrom(kv: Pick<KeyValue, 'key' | 'value'> | undefined): Counter {
  if (kv === undefined) return { cversion: 0, next: 0 }
  const plain = plainCounter(kv.value)
  if (plain !== undefined) return plain
  const { cversion, next, at = 0, ...rest } = objectFromBytes<Counter>(kv.value) ?? {}
  if ([cversion, next, at].every(Number.isSafeInteger))
    return { ...rest, cversion, next, ...(at === 0 ? {} : { at }) } as Counter
  throw refusal('corrupt', `${kv.key} does not contain a valid sequence counter`, { key: kv.key })
}

/** The next number that the counter gives. Throws `corrupt`. */
export function countOf(kv: KeyValue | undefined): number {
  const { next, at } = counterFrom(kv)
  return kv === undefined || at === undefined ? next : next + kv.version - at
}

/** Adds `by` to the sequence number in a key or path. */
export function renumbered(key: ByteString, by: number): ByteString {
  const at = numberAt(key)
  if (at < 0) return key
  const number = Number(key.slice(at, at + digits)) + by
  return key.slice(0, at) + String(number).padStart(digits, '0') + key.slice(at + digits)
}

/** Returns a range that contains every key that a numbered one can become. ':' is the character after '9'. */
export function numberedRange(key: ByteString): KeyRange {
  const stem = key.slice(0, Math.max(0, numberAt(key)))
  return { key: `${stem}0`, end: `${stem}:` }
}

/** Checks the numberings of an otherwise valid transaction. Throws `invalid-argument`. */
export function validateNumberings(txn: TxnMutation): void {
  const taken = new Set<number>()
  const take = (list: 'compare' | 'then', index: number, isFit: boolean): void => {
    // One set serves both lists: the indexes of conditions are stored as negative numbers.
    const place = list === 'then' ? index : -1 - index
    if (!isFit || taken.has(place))
      throw invalidArgument(
        'numberings',
        `${list}[${index}]`,
        'a reference to a sequential key or its counter that no other numbering uses',
      )
    taken.add(place)
  }
  for (const numbering of txn.numberings ?? []) {
    take('then', numbering.put, txn.then[numbering.put]?.op === 'put')
    for (const list of ['compare', 'then'] as const)
      for (const index of numbering[list]) {
        const entry = txn[list][index]
        take(list, index, entry !== undefined && !('end' in entry) && numberAt(entry.key) >= 0)
      }
  }
}

/** Returns the transaction with the numbers that its counters give now. Throws `corrupt`. */
export function withNumbers(txn: TxnMutation, keys: Pick<TxnKeys, 'get'>): TxnMutation {
  const compare = [...txn.compare]
  const then = [...txn.then]
  for (const numbering of txn.numberings ?? []) {
    const put = then[numbering.put]
    if (put?.op !== 'put') continue
    const current = keys.get(put.key)
    const by = Math.max(0, countOf(current) - numbering.from)
    const { cversion, next } = counterFrom(put)
    const value = encodeCounter(cversion + by, next + by, (current?.version ?? 0) + 1)
    then[numbering.put] = { op: 'put', key: put.key, value, lease: put.lease, previous: put.previous }
    if (by === 0) continue
    renumber(compare, numbering.compare, by)
    renumber(then, numbering.then, by)
  }
  return { type: 'txn', compare, then, else: txn.else }
}

function renumber(list: { readonly key: ByteString }[], places: readonly number[], by: number): void {
  for (const index of places) {
    const entry = list[index]
    if (entry !== undefined) list[index] = { ...entry, key: renumbered(entry.key, by) }
  }
}
