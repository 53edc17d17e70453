// How actor calls travel after the handshake: each frame is a JSON array of requests or of replies. An empty array is
// a ping, or its answer. An array that exceeds a frame travels in two, which begin with `+` and `=`.
import { overloaded } from '../../core/admission/overloaded.ts'
import { NodeAesGcm } from '../../core/base/aes-gcm.ts'
import { isError, isPlainObject } from '../../core/base/any-realm.ts'
import { errorText } from '../../core/base/error-text.ts'
import { maxJsonBytes, parseExactJson } from '../../core/base/exact-json.ts'
import { snapshot } from '../../core/base/snapshot.ts'
import { errorFromJson, type ErrorJson, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import { resultJson, valueJson, valueDialects } from '../../core/contracts/values.ts'
import { type RetryHint, retryHintOf, withRetryHint } from '../../core/retries/retry-errors.ts'
import { type Connection, maxFrameBytes, type Timers } from '../../core/contracts/world.ts'
import { maxPayloadBytes } from '../../core/messages/bounded-json.ts'
import { revivedError, type StoredError, storedError } from '../../core/retries/stored-error.ts'

interface Session {
  /** Encrypts the frames of a connection that has no peer key (pre-shared TLS key). */
  readonly key?: Uint8Array | undefined
}

/** Takes the host's frames until the handshake is over. */
export type ReadWelcome = (frame: Uint8Array) => Session | 'pending' | 'refused'

/** Takes the caller's first frame. `undefined` refuses the caller. */
export type ReadHello = (
  frame: Uint8Array,
) => (Session & { readonly name: Uint8Array; readonly welcome: Uint8Array }) | undefined

/** A call as it travels. Absent fields are 0. */
export type WireRequest = readonly [
  number: number,
  partition: number,
  token: number,
  id: string,
  method: string,
  key: string | 0,
  flags: number,
  leftMs: number,
  traceparent: string | 0,
  input?: unknown,
]

/** `keepsKey` goes with every key: without it, a host of the previous release may forget the key after a minute. */
export const requestFlags = { isRepeat: 1, keepsKey: 2 } as const
/** The flags also carry the caller's own `keepKeysFor`: its seconds, multiplied by this number. */
export const keepSecondFlag = 256

export const answers = { succeeded: 0, failed: 1, refused: 2, again: 3, mayBeStored: 4 } as const

export type WireReply = readonly [number: number, answer: number, value?: unknown]

const maxFrameChars = 256 * 1024
/** Leaves room for the mark and the cipher's tag. */
const fragmentBytes = maxFrameBytes - 64
const fragmentMarks = { more: 0x2b, last: 0x3d }
const cipher = new NodeAesGcm()
const noAssociatedData = new Uint8Array()

/** Begins the name of a connection that only monitors the host. No caller's name begins with it. */
export const monitorMark = '@'

/** A listener on `::` sees IPv4 addresses in their mapped form. */
export function monitorName(address: string): string {
  return monitorMark + address.replace(/^\[::ffff:([\d.]+)\]/, '$1')
}

/** One end of a connection after the handshake. All that is sent in one turn of the loop leaves as one frame. */
export class Channel {
  readonly #connection: Connection
  readonly #timers: Timers
  readonly #key: Uint8Array | undefined
  readonly #side: 0 | 1
  #text = ''
  /** The start of an array that has not arrived whole. */
  #fragment: Uint8Array | undefined
  #sentCount = 0
  #receivedCount = 0

  constructor(connection: Connection, timers: Timers, side: 'caller' | 'host', key: Uint8Array | undefined) {
    this.#connection = connection
    this.#timers = timers
    this.#side = side === 'caller' ? 0 : 1
    this.#key = key
  }

  send(json: string): void {
    // A large message goes alone, so that its array fits in two frames.
    if (json.length > maxFrameChars) this.flush()
    if (this.#text === '') {
      this.#text = json
      this.#timers.immediate(this.flush)
    } else this.#text += `,${json}`
    if (this.#text.length > maxFrameChars) this.flush()
  }

  readonly flush = (): void => {
    if (this.#text !== '') this.ping()
  }

  /** Sends a frame, even an empty one. */
  ping(): void {
    const plain = Buffer.from(`[${this.#text}]`)
    this.#text = ''
    if (plain.length <= fragmentBytes) return this.#sendFrame(plain)
    this.#sendFrame(Buffer.concat([Uint8Array.of(fragmentMarks.more), plain.subarray(0, fragmentBytes)]))
    this.#sendFrame(Buffer.concat([Uint8Array.of(fragmentMarks.last), plain.subarray(fragmentBytes)]))
  }

  #sendFrame(plain: Uint8Array): void {
    this.#connection.send(
      this.#key === undefined
        ? plain
        : cipher.seal(this.#key, nonceOf(this.#side, this.#sentCount++), plain, noAssociatedData),
    )
  }

  /** Returns the messages in a frame, or `undefined` if it is malformed. */
  read(frame: Uint8Array): readonly (readonly unknown[])[] | undefined {
    let plain =
      this.#key === undefined
        ? frame
        : cipher.open(this.#key, nonceOf(1 - this.#side, this.#receivedCount++), frame, noAssociatedData)
    if (plain === undefined) return undefined
    const start = this.#fragment
    this.#fragment = plain[0] === fragmentMarks.more ? plain.subarray(1) : undefined
    // A first half yields no messages yet, and two first halves in a row are malformed.
    if (this.#fragment !== undefined) return start === undefined ? [] : undefined
    if (start !== undefined) plain = Buffer.concat([start, plain.subarray(1)])
    try {
      const list: unknown = parseExactJson(
        Buffer.from(plain.buffer, plain.byteOffset, plain.length).toString(),
      )
      return Array.isArray(list) && list.every(Array.isArray) ? list : undefined
    } catch {
      return undefined
    }
  }
}

/** Closes a connection without reading from it. */
export function hangUp(connection: Connection): void {
  connection.handle({ frame: () => {}, closed: () => {} })
  connection.close()
}

function nonceOf(side: number, count: number): Uint8Array {
  const nonce = Buffer.alloc(12)
  nonce[0] = side
  nonce.writeUIntBE(count, 6, 6)
  return nonce
}

/** Serializes a value. Returns '' for `undefined`. Throws `invalid-argument` or `too-large`. */
export function messageJson(field: 'input' | 'the result' | 'error', value: unknown): string {
  const dialect = field === 'error' ? 'quiet' : valueDialects.internal
  const json = field === 'input' ? valueJson(field, value, dialect) : resultJson(field, value, dialect)
  if (3 * json.length <= maxPayloadBytes || Buffer.byteLength(json) <= maxPayloadBytes) return json
  const message = `${field} has ${Buffer.byteLength(json)} bytes as JSON, but at most ${maxPayloadBytes} are allowed`
  throw refusal('too-large', message, { field, limit: maxPayloadBytes })
}

/** The value as another process would receive it. */
export function copyOf(field: 'input' | 'the result', value: unknown): unknown {
  const json = messageJson(field, value)
  return json === '' ? undefined : parseExactJson(json)
}

/** Marks users' frozen results that are known to fit. Most are parts of a state, which many calls return. */
const fitting = new WeakSet<object>()

/** As {@link copyOf}, but faster for plain JSON that surely fits. A frozen result cannot change, so it is shared. */
export function asIfSent(field: 'input' | 'the result', value: unknown): unknown {
  if (value === undefined || (field !== 'input' && fitting.has(value as object))) return value
  if (maxJsonBytes(value) > maxPayloadBytes) return copyOf(field, value)
  if (typeof value !== 'object' || value === null) return value
  if (field === 'input' || !Object.isFrozen(value)) return snapshot(value, Infinity)
  fitting.add(value)
  return value
}

interface WireError {
  readonly althing?: ErrorJson
  readonly name?: string
  readonly message?: string
  readonly fields?: object
  /** The field keeps this name on the wire. */
  readonly wish?: RetryHint | undefined
  /** Adds the class's name, the status and the causes. */
  readonly stored?: StoredError | undefined
}

/** An error keeps its name, its message, its `reject` or `retryAfter`, and those of its own fields that are JSON. */
export function errorJson(error: unknown): string {
  const stored = storedError(error)
  const name = isError(error) ? error.name : 'Error'
  const message = errorText(error).slice(0, 10_000)
  const wish = Object.keys(retryHintOf(error)).length > 0 ? retryHintOf(error) : undefined
  try {
    // An HTTP client's error holds its sockets and credentials, so its fields are left out.
    const isBulky = !isPlainObject(Object(Object(error).request))
    const fields = typeof error === 'object' && !isBulky ? { ...error } : {}
    const wire: WireError = isAlthingError(error) ? { althing: error.toJSON() } : { name, message, fields }
    return messageJson('error', { ...wire, wish, stored })
  } catch {
    return JSON.stringify({ name, message, wish, stored } satisfies WireError)
  }
}

/** A shed call gets no stack trace, which would cost more than the call. */
export function refusalOfWire(value: unknown): Error {
  const { althing } = (value ?? {}) as WireError
  const { place, retryAfterMs } = althing?.details ?? {}
  const isShed =
    althing?.code === 'overloaded' && typeof place === 'string' && typeof retryAfterMs === 'number'
  return isShed ? overloaded(place, retryAfterMs) : errorOfWire(value)
}

export function errorOfWire(value: unknown): Error {
  const { althing, name = 'Error', message, fields, wish, stored } = (value ?? {}) as WireError
  const copy = stored && revivedError(stored)
  const error = althing ? errorFromJson(althing) : Object.assign(new Error(message), copy, fields)
  if (copy?.cause !== undefined) error.cause = copy.cause
  if (!althing) Object.defineProperty(error, 'name', { value: copy?.name ?? name, writable: true })
  return wish ? withRetryHint(error, wish) : error
}
