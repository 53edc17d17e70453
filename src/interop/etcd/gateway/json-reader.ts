// Splits the body of a request to the JSON gateway into JSON objects, and translates each to a protocol buffer. It
// finds an object's end by counting the brackets outside of strings.
import { errorText } from '../../../core/base/error-text.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { GrpcError } from '../grpc/grpc-error.ts'
import type { JsonMessage } from './json-message.ts'

/** Three levels for each of the 128 transactions that etcd lets nest, and a margin. */
const maxDepth = 400
const quote = 0x22
const backslash = 0x5c
const openingBrackets = [...Buffer.from('{[')]
const closingBrackets = [...Buffer.from('}]')]

export class JsonReader {
  /** How many bytes at the start of `#held` have arrived and are not consumed yet. */
  heldBytes = 0
  readonly #message: JsonMessage
  readonly #maxMessageBytes: number
  #takesEmptyBody: boolean
  #held = Buffer.alloc(0)
  #scannedBytes = 0
  #depth = 0
  #isInString = false

  /** With `isSingle`, the call has exactly one request, so an empty body counts as an empty request. */
  constructor(message: JsonMessage, maxMessageBytes: number, isSingle: boolean) {
    this.#message = message
    this.#maxMessageBytes = maxMessageBytes
    this.#takesEmptyBody = isSingle
  }

  add(chunk: Buffer): void {
    const bytes = this.heldBytes + chunk.length
    // Doubling keeps a body that comes byte by byte from costing the square of its length.
    if (bytes > this.#held.length) this.#held = Buffer.concat([this.#held], bytes + this.heldBytes)
    chunk.copy(this.#held, this.heldBytes)
    this.heldBytes = bytes
  }

  /** Returns the next message, or `undefined` until it is complete. Throws a `GrpcError`. */
  next(isInputOver: boolean): Buffer | undefined {
    const isWhole = this.#scan()
    // Base64 and white space make the text longer than the message.
    if (this.#scannedBytes > 2 * this.#maxMessageBytes) throw this.#tooLarge(this.#scannedBytes)
    if (!isWhole && !isInputOver) return undefined
    const end = Math.min(this.#scannedBytes, this.heldBytes)
    const text = this.#held.toString('utf8', 0, end).trim()
    this.#held = this.#held.subarray(end)
    this.heldBytes -= end
    this.#scannedBytes = 0
    if (text === '' && !this.#takesEmptyBody) return undefined
    this.#takesEmptyBody = false
    const message = this.#message.encode(text === '' ? {} : (parse(text) ?? {}))
    if (message.length > this.#maxMessageBytes) throw this.#tooLarge(message.length)
    return message
  }

  /** Scans on to the end of the first object or list. Returns whether it has reached that. */
  #scan(): boolean {
    const held = this.#held
    while (this.#scannedBytes < this.heldBytes) {
      const byte = held[this.#scannedBytes++] ?? 0
      if (byte === quote) this.#isInString = !this.#isInString
      else if (this.#isInString) {
        if (byte === backslash) this.#scannedBytes += 1
      } else if (openingBrackets.includes(byte)) {
        this.#depth += 1
        if (this.#depth > maxDepth) throw malformed(`it is nested over ${maxDepth} deep`)
      } else if (closingBrackets.includes(byte)) {
        this.#depth -= 1
        if (this.#depth <= 0) return true
      }
    }
    return false
  }

  #tooLarge(bytes: number): GrpcError {
    const message = `grpc: received message larger than max (${bytes} vs. ${this.#maxMessageBytes})`
    return new GrpcError('resourceExhausted', message)
  }
}

function parse(text: string): unknown {
  try {
    return parseExactJson(text, 'shared')
  } catch (error) {
    // The parser may quote the body, which can hold a password.
    throw malformed(errorText(error).replace(/, (\.\.\.)?".*/s, ''))
  }
}

function malformed(why: string): GrpcError {
  return new GrpcError('invalidArgument', `althing: the request is not valid JSON: ${why}`)
}
