import { asBuffer } from '../../core/base/bytes.ts'

/** Reads exact numbers of bytes from a stream of chunks of any size. */
export class ByteSource {
  readonly #chunks: AsyncIterator<Uint8Array>
  #gathered: Uint8Array[] = []
  #length = 0

  constructor(source: AsyncIterable<Uint8Array>) {
    this.#chunks = source[Symbol.asyncIterator]()
  }

  /** Returns the next `length` bytes, or fewer at the end of the stream. */
  async take(length: number): Promise<Buffer> {
    while (this.#length < length) {
      const next = await this.#chunks.next()
      if (next.done === true) break
      this.#gathered.push(next.value)
      this.#length += next.value.byteLength
    }
    const all =
      this.#gathered.length === 1 ? asBuffer(this.#gathered[0] as Uint8Array) : Buffer.concat(this.#gathered)
    const taken = all.subarray(0, length)
    const rest = all.subarray(length)
    this.#gathered = rest.length === 0 ? [] : [rest]
    this.#length = rest.length
    return taken
  }

  /** Closes a source that was not read to its end. */
  async close(): Promise<void> {
    await this.#chunks.return?.()
  }
}
