// Intermediate data: pairs in chunks, and chunks in segments.
import { refusal } from '../../../core/contracts/errors.ts'
import type { ShelfFile, TaskServices } from '../workers/machine.ts'
import { type Chunk, type ChunkStyle, draftChunk, readChunk } from './chunk-format.ts'
import type { Key } from './job-definition.ts'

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
    super(`intermediate map-reduce data cannot be fetched from the worker at ${address}`)
    this.address = address
  }
}

/** In UTF-8 this still fits a frame. */
const maxChunkChars = 4 * 1024 * 1024

/** Writes segments to one file, one after the other. */
export class ChunkWriter {
  readonly #shelve: TaskServices['shelve']
  readonly #style: ChunkStyle
  readonly #chunkChars: number
  #file: ShelfFile | undefined
  /** The last chunk is stored while the next one is made. */
  #storing: Promise<ShelfFile> | undefined
  #keys: Key[] = []
  #values: unknown[] = []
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

  constructor(shelve: TaskServices['shelve'], style: ChunkStyle, chunkChars = 256 * 1024) {
    this.#chunkChars = chunkChars
    this.#shelve = shelve
    this.#style = style
  }

  /** Time to {@link flush}. */
  get isFull(): boolean {
    return this.#keys.length >= this.#pairsPerChunk
  }

  add(key: Key, value: unknown): void {
    this.#keys.push(key)
    this.#values.push(value)
    this.records += 1
  }

  async flush(): Promise<void> {
    const keys = this.#keys
    const values = this.#values
    this.#keys = []
    this.#values = []
    for (let at = 0; at < keys.length; ) {
      // A little over the aim is better than a tiny chunk for the rest.
      const end = Math.min(keys.length, at + Math.floor(1.5 * this.#pairsPerChunk))
      const draft = draftChunk({ keys: keys.slice(at, end), values: values.slice(at, end) }, this.#style)
      this.#pairsPerChunk = Math.max(1, Math.floor(((end - at) * this.#chunkChars) / draft.chars))
      if (draft.chars > maxChunkChars) {
        if (end - at > 1) continue
        throw refusal(
          'too-large',
          `a value has ${draft.chars} characters as JSON, but may have at most ${maxChunkChars}`,
        )
      }
      const chunk = draft.bytes()
      await this.stored()
      this.#storing = this.#shelve(chunk, this.isKept)
      // It is awaited before the next chunk, unless the task fails first.
      this.#storing.catch(() => {})
      this.#file ??= await this.#storing
      this.#to += 1
      this.chars += draft.chars
      this.#bytes += chunk.length
      at = end
    }
  }

  async stored(): Promise<void> {
    await this.#storing
  }

  /** Ends the segment; there is none if nothing was added. It can be read after {@link stored}. */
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
export async function* readSegment(fetch: TaskServices['fetch'], segment: Segment): AsyncGenerator<Chunk> {
  const ask = (index: number) =>
    index < segment.to ? fetch(segment, index).catch(() => undefined) : undefined
  for (let index = segment.from, next = ask(index); next !== undefined; ) {
    const chunk = await next
    if (chunk === undefined) throw new LostData(segment.address)
    next = ask(++index)
    yield readChunk(chunk)
  }
}
