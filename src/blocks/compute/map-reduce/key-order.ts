import { compareKeys, type Key } from './job-definition.ts'

/** Fewer keys than this are sorted by comparison. */
const minRadix = 48
const digitBits = 11
const maxLead = 2 ** 32
/** How many characters after the common prefix one round examines. */
const leadChars = 12
const maxDepth = 8

/**
 * Returns the indexes of the keys in sorted order. The sort is stable.
 *
 * Comparing keys is slow, so the start of each key is packed into a 32-bit integer, its "lead", and the leads are
 * radix-sorted. Keys with equal leads are then sorted recursively.
 */
export function keyOrder(keys: readonly Key[], depth = 0): Uint32Array {
  const packed = keys.length < minRadix || depth === maxDepth ? undefined : pack(keys)
  if (packed === undefined) {
    const indexes = keys.map((_, i) => i)
    return Uint32Array.from(indexes.sort((a, b) => compareKeys(keys[a] as Key, keys[b] as Key)))
  }
  const { leads, isExact } = packed
  const order = radixOrder(leads)
  // Find each run of equal leads, and sort it by the rest of its keys unless those are equal too.
  for (let at = 0; at < order.length && !isExact;) {
    const from = at
    const first = order[from] as number
    let isEqual = true
    for (at++; at < order.length && leads[order[at] as number] === leads[first]; at++)
      isEqual &&= keys[order[at] as number] === keys[first]
    if (isEqual) continue
    const tied = Array.from(order.subarray(from, at))
    const tiedKeys = tied.map((index) => keys[index] as Key)
    const inner = keyOrder(tiedKeys, depth + 1)
    for (let i = 0; i < inner.length; i++) order[from + i] = tied[inner[i] as number] as number
  }
  return order
}

interface Packed {
  /** A smaller key never has a larger lead. */
  readonly leads: Uint32Array
  /** True if equal leads imply equal keys. */
  readonly isExact: boolean
}

function pack(keys: readonly Key[]): Packed | undefined {
  if (keys.every((key) => typeof key === 'string')) return packTexts(keys)
  return keys.every((key) => typeof key === 'number') ? packNumbers(keys) : undefined
}

function packNumbers(keys: readonly number[]): Packed | undefined {
  let low = Infinity
  let high = -Infinity
  for (const key of keys) [low, high] = [Math.min(low, key), Math.max(high, key)]
  const isExact = high - low < maxLead && keys.every((key) => Number.isSafeInteger(key))
  const scale = isExact ? 1 : (maxLead - 2) / (high - low)
  if (!(scale > 0 && scale < Infinity)) return undefined
  const leads = new Uint32Array(keys.length)
  for (let at = 0; at < keys.length; at++) leads[at] = ((keys[at] as number) - low) * scale
  return { leads, isExact }
}

/** Packs characters as digits, in the smallest base that covers those in use. Digit 0 marks the end of a key. */
function packTexts(keys: readonly string[]): Packed {
  const from = commonLength(keys)
  let low = 0xffff
  let high = 0
  let longest = 0
  for (const key of keys) {
    if (key.length > longest) longest = key.length
    for (let at = from, end = Math.min(key.length, from + leadChars); at < end; at++) {
      const code = key.charCodeAt(at)
      if (code < low) low = code
      if (code > high) high = code
    }
  }
  const base = Math.max(2, high - low + 2)
  const to = Math.min(longest, from + Math.min(leadChars, Math.floor(32 / Math.log2(base))))
  const leads = new Uint32Array(keys.length)
  for (let index = 0; index < keys.length; index++) {
    const key = keys[index] as string
    let lead = 0
    for (let at = from; at < to; at++)
      lead = (Math.imul(lead, base) + (at < key.length ? key.charCodeAt(at) - low + 1 : 0)) | 0
    leads[index] = lead
  }
  return { leads, isExact: to === longest }
}

function commonLength(keys: readonly string[]): number {
  const first = keys[0] as string
  let { length } = first
  for (let index = 1; index < keys.length && length > 0; index++) {
    const key = keys[index] as string
    const end = Math.min(length, key.length)
    for (length = 0; length < end && key.charCodeAt(length) === first.charCodeAt(length);) length++
  }
  return length
}

/** A stable radix sort, least significant digit first. Each round counts the digits, and then places the indexes. */
function radixOrder(leads: Uint32Array): Uint32Array {
  const { length } = leads
  const mask = 2 ** digitBits - 1
  let order = new Uint32Array(length)
  let next = new Uint32Array(length)
  let used = 0
  for (let at = 0; at < length; at++) {
    order[at] = at
    used |= leads[at] as number
  }
  const starts = new Uint32Array(mask + 2)
  for (let shift = 0; shift < 32 && used >>> shift !== 0; shift += digitBits) {
    starts.fill(0)
    for (let at = 0; at < length; at++) (starts[(((leads[at] as number) >>> shift) & mask) + 1] as number)++
    for (let digit = 1; digit <= mask; digit++) (starts[digit] as number) += starts[digit - 1] as number
    for (let at = 0; at < length; at++) {
      const index = order[at] as number
      const digit = ((leads[index] as number) >>> shift) & mask
      next[(starts[digit] as number)++] = index
    }
    ;[order, next] = [next, order]
  }
  return order
}
