import { invalidArgument } from '../../core/contracts/errors.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import type { FileData } from './file-types.ts'

export function checkData(data: FileData): void {
  const isStream = typeof data === 'object' && data !== null && Symbol.asyncIterator in data
  if (!isStream && typeof data !== 'string' && !(data instanceof Uint8Array))
    throw invalidArgument('data', data, 'a string, a Uint8Array, or a stream of them')
}

/** Cuts the data of a write into blocks. It pulls a chunk from a stream only after passing on the previous one. */
export class ByteSource {
  readonly #signal: AbortSignal
  #chunks: AsyncIterator<Uint8Array | string> | undefined
  #unread: Uint8Array = new Uint8Array()
  /** The first half of a surrogate pair that ended the previous text chunk. It is encoded with the next chunk. */
  #highSurrogate = ''
  /** The number of bytes that {@link ByteSource.next} has yielded. */
  passed = 0

  constructor(data: FileData, signal: AbortSignal) {
    this.#signal = signal
    if (typeof data === 'string') this.#unread = Buffer.from(data)
    else if (data instanceof Uint8Array) this.#unread = data
    else this.#chunks = data[Symbol.asyncIterator]()
  }

  /** A lower bound on the size of the data: the bytes seen so far. */
  get bytesKnown(): number {
    return this.passed + this.#unread.length
  }

  /** Returns a copy of all the data, or `undefined` if it exceeds `maxBytes`. Call it before `next`. */
  async whole(maxBytes: number): Promise<Uint8Array | undefined> {
    const parts: Uint8Array[] = []
    let bytes = 0
    while (bytes <= maxBytes && (await this.hasMore())) {
      if (bytes === 0 && this.#unread.length > maxBytes) return undefined
      bytes += this.#unread.length
      // Copy the chunk, since a stream may reuse its buffer.
      parts.push(Buffer.from(this.#unread))
      this.#unread = this.#unread.subarray(0, 0)
    }
    this.#unread = parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts)
    return bytes <= maxBytes ? this.#unread : undefined
  }

  async hasMore(): Promise<boolean> {
    while (this.#unread.length === 0 && this.#chunks !== undefined) {
      const { done, value } = await untilAborted(Promise.resolve(this.#chunks.next()), this.#signal)
      if (done === true) this.#chunks = undefined
      this.#unread = this.#bytesOf(done === true ? new Uint8Array() : value)
    }
    return this.#unread.length > 0
  }

  async *next(maxBytes: number): AsyncGenerator<Uint8Array> {
    for (let left = maxBytes; left > 0 && (await this.hasMore());) {
      const chunk = this.#unread.subarray(0, left)
      this.#unread = this.#unread.subarray(chunk.length)
      left -= chunk.length
      this.passed += chunk.length
      yield chunk
    }
  }

  /** Releases a stream that was not read to its end. */
  close(): void {
    Promise.resolve(this.#chunks?.return?.()).catch(() => {})
    this.#chunks = undefined
  }

  #bytesOf(chunk: Uint8Array | string): Uint8Array {
    const half = this.#highSurrogate
    this.#highSurrogate = ''
    if (chunk instanceof Uint8Array) return half === '' ? chunk : Buffer.concat([Buffer.from(half), chunk])
    if (typeof chunk !== 'string') throw invalidArgument('a chunk of data', chunk, 'a string or a Uint8Array')
    const text = half + chunk
    if (/[\ud800-\udbff]/.test(text.slice(-1))) this.#highSurrogate = text.slice(-1)
    return Buffer.from(text.slice(0, text.length - this.#highSurrogate.length))
  }
}
