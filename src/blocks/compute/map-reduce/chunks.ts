// Writes and reads the intermediate data of map-reduce jobs. Pairs are grouped in chunks, and chunks in segments.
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

/** Thrown when a chunk cannot be fetched from the worker at `address`. */
export class LostData extends Error {
  readonly address: string

  constructor(address: string) {
    super(`intermediate map-reduce data cannot be fetched from the worker at ${address}`)
    this.address = address
  }
}

/** The largest chunk, in characters. As UTF-8 it still fits in one network frame. */
const maxChunkChars = 4 * 1024 * 1024

/** Writes segments to one file, one after the other. `shelve` appends a chunk to that file, on the task's worker. */
export class ChunkWriter {
  readonly #appendChunk: TaskServices['shelve']
  readonly #style: ChunkStyle
  readonly #chunkChars: number
  #file: ShelfFile | undefined
  /** The pending write of the previous chunk, which overlaps with building the next one. */
  #storing: Promise<ShelfFile> | undefined
  #keys: Key[] = []
  #values: unknown[] = []
  /** Adapts to the size of the values seen so far. */
  #pairsPerChunk = 64
  #segmentStart = 0
  #chunkCount = 0
  #bytes = 0
  /** Whether further chunks stay in the worker's memory. */
  isKept = false
  records = 0
  /** The size of the current segment, in characters of JSON. */
  chars = 0

  constructor(shelve: TaskServices['shelve'], style: ChunkStyle, chunkChars = 256 * 1024) {
    this.#chunkChars = chunkChars
    this.#appendChunk = shelve
    this.#style = style
  }

  /** True when the caller should {@link flush}. */
  get isFull(): boolean {
    return this.#keys.length >= this.#pairsPerChunk
  }

  add(key: Key, value: unknown): void {
    this.#keys.push(key)
    this.#values.push(value)
    this.records += 1
  }

  /** Writes the added pairs as chunks of about the target size. A chunk that is too large is cut again, smaller. */
  async flush(): Promise<void> {
    const keys = this.#keys
    const values = this.#values
    this.#keys = []
    this.#values = []
    for (let at = 0; at < keys.length;) {
      // A chunk a little over the target size is better than a tiny chunk for the remainder.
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
      this.#storing = this.#appendChunk(chunk, this.isKept)
      // The write is awaited before the next chunk, unless the task fails first.
      this.#storing.catch(() => {})
      this.#file ??= await this.#storing
      this.#chunkCount += 1
      this.chars += draft.chars
      this.#bytes += chunk.length
      at = end
    }
  }

  async stored(): Promise<void> {
    await this.#storing
  }

  /** Ends the current segment and returns it, or nothing if it is empty. It is readable after {@link stored}. */
  async cut(): Promise<Segment[]> {
    await this.flush()
    if (this.#file === undefined || this.chars === 0) return []
    const segment = { ...this.#file, from: this.#segmentStart, to: this.#chunkCount, bytes: this.#bytes }
    this.#segmentStart = this.#chunkCount
    this.#bytes = 0
    this.chars = 0
    return [segment]
  }
}

/** Yields a segment's chunks, fetching the next while the caller works on one. Throws {@link LostData}. */
export async function* readSegment(fetch: TaskServices['fetch'], segment: Segment): AsyncGenerator<Chunk> {
  const prefetch = (index: number) =>
    index < segment.to ? fetch(segment, index).catch(() => undefined) : undefined
  for (let index = segment.from, next = prefetch(index); next !== undefined;) {
    const chunk = await next
    if (chunk === undefined) throw new LostData(segment.address)
    next = prefetch(++index)
    yield readChunk(chunk)
  }
}
