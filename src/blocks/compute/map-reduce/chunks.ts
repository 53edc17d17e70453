// Intermediate data: pairs in chunks of JSON. A chunk's first byte says whether the rest is deflated.
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { textFromBytes } from '../../../core/base/bytes.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { dataText } from '../../../core/messages/message.ts'
import type { ShelfFile, TaskServices } from '../workers/machine.ts'

/** Key, value, key, value: no array for each pair. */
export type Pairs = unknown[]

/** The chunks `from <= index < to` of a file. */
export interface Segment extends ShelfFile {
  readonly from: number
  readonly to: number
  readonly bytes: number
}

/** A chunk could not be fetched from this address. */
export class LostData extends Error {
  readonly address: string

  constructor(address: string) {
    super(`the data at ${address} cannot be fetched`)
    this.address = address
  }
}

const chunkChars = 128 * 1024
/** In UTF-8 this still fits a frame. */
const chunkCharsMax = 4 * 1024 * 1024

/** Writes segments to one file, one after the other. */
export class ChunkWriter {
  readonly #shelve: TaskServices['shelve']
  readonly #compress: boolean
  #file: ShelfFile | undefined
  #pending: Pairs = []
  /** Follows the size of the values seen. */
  #pairsPerChunk = 64
  #from = 0
  #to = 0
  #bytes = 0
  /** Whether the chunks from now on stay in the worker's memory. */
  isKept = false
  records = 0
  /** Of the JSON in the segment that is being written. */
  chars = 0

  constructor(shelve: TaskServices['shelve'], compress: boolean) {
    this.#shelve = shelve
    this.#compress = compress
  }

  /** Time to {@link flush}. */
  get isFull(): boolean {
    return this.#pending.length >= 2 * this.#pairsPerChunk
  }

  add(key: unknown, value: unknown): void {
    this.#pending.push(key, value)
    this.records += 1
  }

  async flush(): Promise<void> {
    const pairs = this.#pending
    this.#pending = []
    for (let at = 0; at < pairs.length; ) {
      // A little over the aim is better than a tiny chunk for the rest.
      const part = pairs.slice(at, at + 2 * Math.floor(1.5 * this.#pairsPerChunk))
      const text = dataText(part, 'a value')
      this.#pairsPerChunk = Math.max(1, Math.floor(((part.length / 2) * chunkChars) / text.length))
      if (text.length > chunkCharsMax) {
        if (part.length > 2) continue
        throw refusal(
          'too-large',
          `a value has ${text.length} characters as JSON, but may have at most ${chunkCharsMax}`,
        )
      }
      const chunk = this.#compress
        ? Buffer.concat([Buffer.from('z'), deflateRawSync(text, { level: 1 })])
        : Buffer.from(text)
      this.#file = await this.#shelve(chunk, this.isKept)
      this.#to += 1
      this.chars += text.length
      this.#bytes += chunk.length
      at += part.length
    }
  }

  /** Ends the segment; there is none if nothing was added. */
  async cut(): Promise<Segment[]> {
    await this.flush()
    if (this.#file === undefined || this.chars === 0) return []
    const segment = { ...this.#file, from: this.#from, to: this.#to, bytes: this.#bytes }
    this.#from = this.#to
    this.#bytes = 0
    this.chars = 0
    return [segment]
  }
}

/** Throws {@link LostData}. Fetches the next chunk while the caller works on this one. */
export async function* readSegment(fetch: TaskServices['fetch'], segment: Segment): AsyncGenerator<Pairs> {
  const ask = (index: number) =>
    index < segment.to ? fetch(segment, index).catch(() => undefined) : undefined
  for (let index = segment.from, next = ask(index); next !== undefined; ) {
    const chunk = await next
    if (chunk === undefined) throw new LostData(segment.address)
    next = ask(++index)
    yield parseExactJson(
      textFromBytes(chunk[0] === 'z'.charCodeAt(0) ? inflateRawSync(chunk.subarray(1)) : chunk),
    ) as Pairs
  }
}
