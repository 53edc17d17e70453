// gRPC's framing: the length prefix of its messages, and the encodings of its timeout and status text.
import { gunzipSync } from 'node:zlib'
import { GrpcError } from './grpc-error.ts'

/** A message's prefix is one byte that says whether it is compressed, and four for its length. */
const prefixBytes = 5
const maxStatusTextLength = 1_000
const timeoutUnitsMs: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
}

export function frame(message: Uint8Array): Buffer {
  const framed = Buffer.allocUnsafe(prefixBytes + message.byteLength)
  framed[0] = 0
  framed.writeUInt32BE(message.byteLength, 1)
  framed.set(message, prefixBytes)
  return framed
}

/** Splits the bytes of a call into its messages. */
export class MessageReader {
  readonly #maxMessageBytes: number
  readonly #encoding: string | undefined
  /** A buffer whose first `#heldBytes` bytes have arrived and are not read yet. */
  #held: Buffer | undefined
  #heldBytes = 0

  /** `encoding` is the call's `grpc-encoding`. */
  constructor(maxMessageBytes: number, encoding?: string) {
    this.#maxMessageBytes = maxMessageBytes
    this.#encoding = encoding
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  add(chunk: Buffer): void {
    const bytes = this.#heldBytes + chunk.byteLength
    if (this.#held === undefined) this.#held = chunk
    else {
      // Doubling keeps a message that comes byte by byte from costing the square of its length.
      if (bytes > this.#held.byteLength) this.#held = Buffer.concat([this.#held], 2 * bytes)
      chunk.copy(this.#held, this.#heldBytes)
    }
    this.#heldBytes = bytes
  }

  /** Returns the next message, or `undefined` until it is complete. Throws as soon as a length is over the limit. */
  next(): Buffer | undefined {
    const held = this.#held
    if (held === undefined || this.#heldBytes < prefixBytes) return undefined
    const length = held.readUInt32BE(1)
    if (length > this.#maxMessageBytes) {
      const text = `grpc: received message larger than max (${length} vs. ${this.#maxMessageBytes})`
      throw new GrpcError('resourceExhausted', text)
    }
    const end = prefixBytes + length
    if (this.#heldBytes < end) return undefined
    this.#heldBytes -= end
    this.#held = this.#heldBytes === 0 ? undefined : held.subarray(end)
    const message = held.subarray(prefixBytes, end)
    return held[0] === 0 ? message : this.#decompress(held[0], message)
  }

  #decompress(flag: number | undefined, message: Buffer): Buffer {
    if (flag !== 1) throw new GrpcError('internal', `grpc: received unexpected payload format ${flag}`)
    if (this.#encoding === undefined || this.#encoding === 'identity')
      throw new GrpcError('internal', 'grpc: compressed flag set with identity or empty encoding')
    const unsupported = `grpc-encoding is "${this.#encoding}", but must be gzip or identity`
    if (this.#encoding !== 'gzip') throw new GrpcError('unimplemented', unsupported)
    try {
      return gunzipSync(message, { maxOutputLength: this.#maxMessageBytes })
    } catch (error) {
      if (!(error instanceof RangeError))
        throw new GrpcError('internal', 'grpc: the message is not valid gzip')
      const text = `grpc: received message larger than max (${this.#maxMessageBytes}) after decompression`
      throw new GrpcError('resourceExhausted', text)
    }
  }
}

/** Reads the header `grpc-timeout`. Throws a `GrpcError`. */
export function timeoutMsOf(text: string): number {
  const unitMs = /^\d{1,8}[HMSmun]$/.test(text) ? timeoutUnitsMs[text.slice(-1)] : undefined
  if (unitMs === undefined)
    throw new GrpcError('internal', `grpc-timeout is "${text}", but must be up to 8 digits and a unit`)
  return Number.parseInt(text, 10) * unitMs
}

/** Encodes a text for the trailer `grpc-message`: escapes `%`, a final space, and all but printable ASCII. */
export function statusText(text: string): string {
  return Buffer.from(text.slice(0, maxStatusTextLength))
    .toString('latin1')
    .replace(/[^ -$&-~]| $/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`)
}
