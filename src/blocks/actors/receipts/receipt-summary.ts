// A receipt records that an actor call has run. A summary is a Bloom filter of the receipts in a span of records. A
// new owner reads those records only for a call that matches the filter.
// A summary's key is `-FIRST`, beside the records. Its value is `END BASE64`.
import { asBuffer, type KeySpan } from '../../../core/base/bytes.ts'
import { mixBits } from '../../../core/base/mix-bits.ts'
import { textHash } from '../../../core/base/text-hash.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { sortable } from '../actor-keys.ts'

export interface SummaryLimits {
  /** A summary is stored after this many records or bytes. A new owner reads the later records before it serves. */
  readonly records: number
  readonly bytes: number
  /** A power of two. A filter that outgrows it matches more calls by mistake. */
  readonly filterBytes: number
}

export interface Summary {
  readonly span: KeySpan
  readonly mayHave: (name: Fingerprint) => boolean
}

/** Two hashes of a receipt's name, which serve all summaries. */
export type Fingerprint = readonly [number, number]

type Entry = Pick<KeyValue, 'key' | 'value'>

export const summaryLimits = {
  host: { records: 256, bytes: 512 * 1024, filterBytes: 64 * 1024 },
  partition: { records: 64, bytes: 64 * 1024, filterBytes: 8 * 1024 },
} as const satisfies Record<string, SummaryLimits>

/** Sorts before the keys of records. */
export const summaryMark = '-'

/** Bits set for each name, and the least filter bytes for each. They give about one false match in a million. */
const probes = 12
const minBytesPerName = 3
/** One summary grows for `max`, or until it is full. `min` bounds the number of unexpired summaries. */
const spanMs = { min: 3_000, max: 15_000 }

/** Summarizes the records whose keys are `root + run + sortable(number)`. It must see all of them, in order. */
export class Summarizer {
  readonly #run: string
  readonly #root: string
  readonly #limits: SummaryLimits
  readonly #bits: Uint8Array
  #first: { readonly number: number; readonly atMs: number } | undefined
  #number = 0
  #key = ''
  #lastTerm = ''
  #count = 0
  #records = 0
  #bytes = 0

  constructor(root: string, run: string, limits: SummaryLimits) {
    this.#run = run
    this.#root = root
    this.#limits = limits
    this.#bits = new Uint8Array(limits.filterBytes)
  }

  /** The key of a record. It is cached, since all writes of a commit ask for the same one. */
  keyOf(number: number): string {
    return number === this.#number ? this.#key : this.#root + this.#run + sortable(number)
  }

  /** Call it before adding names of this record. Returns a summary of the earlier records, if one is due. */
  begin(number: number, bytes: number, nowMs: number): Entry | undefined {
    let due: Entry | undefined
    if (number !== this.#number) {
      this.#key = this.keyOf(number)
      this.#number = number
      if (this.#records >= this.#limits.records || this.#bytes >= this.#limits.bytes) due = this.#take(nowMs)
      this.#first ??= { number, atMs: nowMs }
      this.#records++
    }
    this.#bytes += bytes
    return due
  }

  add(name: string): void {
    const term = termOf(name)
    if (term === this.#lastTerm) return
    this.#lastTerm = term
    if (!probe(this.#bits, fingerprintOf(name), true)) this.#count++
  }

  /** Returns the summary as it is now. It starts a new filter if this one is old enough. */
  #take(nowMs: number): Entry | undefined {
    if (this.#first === undefined) return undefined
    const key = this.#root + summaryMark + this.#run + sortable(this.#first.number)
    const filter = folded(this.#bits, this.#count * minBytesPerName).toString('base64')
    this.#records = this.#bytes = 0
    const isFull = this.#count * minBytesPerName >= this.#bits.length
    if (nowMs - this.#first.atMs >= (isFull ? spanMs.min : spanMs.max)) {
      this.#bits.fill(0)
      this.#first = undefined
      this.#lastTerm = ''
      this.#count = 0
    }
    return { key, value: Buffer.from(`${sortable(this.#number)} ${filter}`) }
  }
}

/** Parses a summary. Returns `undefined` if it is malformed, and its records are then read like any others. */
export function readSummary(root: string, { key, value }: Entry): Summary | undefined {
  const [last = '', filter = '', ...rest] = asBuffer(value).toString('latin1').split(' ')
  const bits = Buffer.from(filter, 'base64')
  const first = key.slice(root.length + summaryMark.length)
  const span = { key: root + first, end: root + first.slice(0, -last.length) + last }
  const isPowerOfTwo = bits.length > 0 && (bits.length & (bits.length - 1)) === 0
  const isWellFormed = isPowerOfTwo && rest.length === 0 && /^[\da-z]{11}$/.test(last)
  if (!isWellFormed || span.end <= span.key) return undefined
  return { span, mayHave: (name) => probe(bits, name, false) }
}

export function fingerprintOf(name: string): Fingerprint {
  const term = termOf(name)
  return [textHash(term), textHash(term, 1) | 1]
}

/** The filter's entry for a name. Calls without a key (no `\v`) are numbered, and 100 in a row share an entry. */
function termOf(name: string): string {
  return name.includes('\v') ? name : name.slice(0, -2)
}

/** Returns true if all bits of the name were set. With `isAdding`, it sets them. */
function probe(bits: Uint8Array, [first, step]: Fingerprint, isAdding: boolean): boolean {
  let wasSet = true
  for (let left = probes, hash = first; left > 0; left--, hash = (hash + step) | 0) {
    const place = mixBits(hash) & (8 * bits.length - 1)
    const byte = bits[place >> 3] as number
    if ((byte & (1 << (place & 7))) !== 0) continue
    if (!isAdding) return false
    bits[place >> 3] = byte | (1 << (place & 7))
    wasSet = false
  }
  return wasSet
}

/** The same filter in fewer bytes. A probe ignores the high bits of its hash, so the halves can be merged. */
function folded(bits: Uint8Array, minBytes: number): Buffer {
  const words = new Int32Array(bits.buffer)
  let { length } = words
  while (2 * length >= Math.max(32, minBytes)) length /= 2
  const merged = words.slice(0, length)
  for (let at = length; at < words.length; at++)
    merged[at & (length - 1)] = (merged[at & (length - 1)] as number) | (words[at] as number)
  return Buffer.from(merged.buffer)
}
