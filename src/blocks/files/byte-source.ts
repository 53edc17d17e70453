import { invalidArgument } from '../../core/contracts/errors.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import type { FileData } from './file-types.ts'

/** Throws `invalid-argument`. */
export function checkData(data: FileData): void {
  const isStream = typeof data === 'object' && data !== null && Symbol.asyncIterator in data
  if (!isStream && typeof data !== 'string' && !(data instanceof Uint8Array))
    throw invalidArgument('data', data, 'a string, a Uint8Array, or a stream of them')
}

/** Cuts the data of a write into blocks. It asks a stream for a chunk only when the last has been passed on. */
export class ByteSource {
  readonly #signal: AbortSignal
  #chunks: AsyncIterator<Uint8Array | string> | undefined
  #rest: Uint8Array = new Uint8Array()
  /** The first half of a surrogate pair with which a chunk of text ended. */
  #half = ''
  /** Bytes that {@link ByteSource.next} has passed on. */
  passed = 0

  constructor(data: FileData, signal: AbortSignal) {
    this.#signal = signal
    if (typeof data === 'string') this.#rest = Buffer.from(data)
    else if (data instanceof Uint8Array) this.#rest = data
    else this.#chunks = data[Symbol.asyncIterator]()
  }

  /** The data has at least so many bytes. */
  get bytesKnown(): number {
    return this.passed + this.#rest.length
  }

  /** A copy of all the data, if it has at most `maxBytes`. Call it first. */
  async whole(maxBytes: number): Promise<Uint8Array | undefined> {
    const parts: Uint8Array[] = []
    let bytes = 0
    while (bytes <= maxBytes && (await this.hasMore())) {
      if (bytes === 0 && this.#rest.length > maxBytes) return undefined
      bytes += this.#rest.length
      // A stream may use its buffer again.
      parts.push(Buffer.from(this.#rest))
      this.#rest = this.#rest.subarray(0, 0)
    }
    this.#rest = parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts)
    return bytes <= maxBytes ? this.#rest : undefined
  }

  async hasMore(): Promise<boolean> {
    while (this.#rest.length === 0 && this.#chunks !== undefined) {
      const { done, value } = await untilAborted(Promise.resolve(this.#chunks.next()), this.#signal)
      if (done === true) this.#chunks = undefined
      this.#rest = this.#bytesOf(done === true ? new Uint8Array() : value)
    }
    return this.#rest.length > 0
  }

  async *next(maxBytes: number): AsyncGenerator<Uint8Array> {
    for (let left = maxBytes; left > 0 && (await this.hasMore()); ) {
      const chunk = this.#rest.subarray(0, left)
      this.#rest = this.#rest.subarray(chunk.length)
      left -= chunk.length
      this.passed += chunk.length
      yield chunk
    }
  }

  /** Lets go of a stream that was not read to its end. */
  close(): void {
    Promise.resolve(this.#chunks?.return?.()).catch(() => {})
    this.#chunks = undefined
  }

  #bytesOf(chunk: Uint8Array | string): Uint8Array {
    const half = this.#half
    this.#half = ''
    if (chunk instanceof Uint8Array) return half === '' ? chunk : Buffer.concat([Buffer.from(half), chunk])
    if (typeof chunk !== 'string') throw invalidArgument('a chunk of data', chunk, 'a string or a Uint8Array')
    const text = half + chunk
    if (/[\ud800-\udbff]/.test(text.slice(-1))) this.#half = text.slice(-1)
    return Buffer.from(text.slice(0, text.length - this.#half.length))
  }
}
