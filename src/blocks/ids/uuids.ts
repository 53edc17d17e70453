import { invalidArgument } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { MonotonicTime, type OnUuidClockBack } from './monotonic-time.ts'
import { RandomPool } from './random-pool.ts'

/** Options for constructing {@link Uuids}. */
export interface UuidOptions {
  /**
   * What `v7` and `ulid` do when the system clock moves backwards. `'borrow'` (default) continues from the
   * last timestamp, which preserves order. `'restart'` follows the clock, so IDs stay unique but lose their
   * order. `'throw'` fails with `unavailable`.
   */
  readonly onClockBack?: OnUuidClockBack
}

const hexOf = (digits: number) => (value: number) => value.toString(16).padStart(digits, '0')
const crockford = '0123456789ABCDEFGHJKMNPQRSTVWXYZ'
const pairOf = (value: number) => `${crockford[value >>> 5]}${crockford[value & 31]}`

interface Tables {
  /** Formats 16 bits as 4 hexadecimal digits. */
  readonly hex: (word: number) => string
  /** For each value of 10 bits, its 2 digits in Crockford's base 32. */
  readonly base32: readonly string[]
}

let builtTables: Tables | undefined

/** Fills its table on demand, since 65,536 unused strings would prolong every full garbage collection. */
function cachedHex(): Tables['hex'] {
  const texts = Array.from<string | undefined>({ length: 65_536 })
  const textOf = hexOf(4)
  return (word) => (texts[word] ??= textOf(word))
}

/** The tables are built on first use, since many applications never need them. */
function tables(): Tables {
  builtTables ??= { hex: cachedHex(), base32: Array.from({ length: 1_024 }, (_, value) => pairOf(value)) }
  return builtTables
}

/**
 * Generates ULIDs, and UUIDs of versions 4 and 7 (RFC 9562).
 *
 * One instance's version 7 UUIDs increase (section 6.2, method 1). A 42-bit counter starts each millisecond at a random
 * value below 2^41, and is followed by 32 random bits. If it overflows, the timestamp advances by a millisecond.
 */
export class Uuids {
  readonly #pool: RandomPool
  readonly #time: MonotonicTime
  readonly #ulidTime: MonotonicTime
  readonly #hex: Tables['hex']
  readonly #base32: readonly string[]
  /** The start of a version 7 UUID, up to the last 16 bits of its counter. */
  #prefix = ''
  /** The upper 26 and lower 16 bits of that counter. */
  #counterHigh = 0
  #counterLow = 0
  /** The same for a ULID, whose counter has two halves of 20 bits. */
  #ulidPrefix = ''
  #ulidHigh = 0
  #ulidLow = 0

  constructor(world: Pick<World, 'clock' | 'random'>, options: UuidOptions = {}) {
    this.#pool = new RandomPool(world.random)
    this.#time = new MonotonicTime(world.clock, options.onClockBack)
    this.#ulidTime = new MonotonicTime(world.clock, options.onClockBack)
    this.#hex = tables().hex
    this.#base32 = tables().base32
    // Applications pass these methods as callbacks, as they do with the functions of other packages.
    for (const kind of ['v4', 'v7', 'ulid'] as const) this[kind] = this[kind].bind(this)
  }

  /** Returns a random UUID. Outside the simulator, its 122 random bits are cryptographically secure. */
  v4(): string {
    const pool = this.#pool
    const hex = this.#hex
    const version = 0x4000 | (pool.word() & 0x0fff)
    const variant = 0x8000 | (pool.word() & 0x3fff)
    const head = `${hex(pool.word())}${hex(pool.word())}-`
    const middle = `${hex(pool.word())}-${hex(version)}-`
    const tail = `${hex(pool.word())}${hex(pool.word())}${hex(pool.word())}`
    return `${head}${middle}${hex(variant)}-${tail}`
  }

  /** Returns a time-ordered UUID. By default, it sorts after all earlier ones from this instance. */
  v7(): string {
    if (this.#time.advance()) this.#seed()
    else if (++this.#counterLow > 0xffff) this.#carry()
    const pool = this.#pool
    const hex = this.#hex
    // V8 copies strings this short instead of building a rope. So only the last concatenation builds one.
    const tail = hex(this.#counterLow) + hex(pool.word()) + hex(pool.word())
    return this.#prefix + tail
  }

  /** Returns a time-ordered ULID of 26 characters: a 48-bit timestamp, a 40-bit counter and 40 random bits. */
  ulid(): string {
    if (this.#ulidTime.advance()) this.#seedUlid()
    else if (++this.#ulidLow >= 2 ** 20) this.#carryUlid()
    const pool = this.#pool
    const base32 = this.#base32
    const a = pool.word()
    const b = pool.word()
    const c = pool.word()
    const counter = `${base32[this.#ulidLow >>> 10]}${base32[this.#ulidLow & 1_023]}`
    const random = `${base32[a >>> 6]}${base32[b >>> 6]}${base32[c >>> 6]}${base32[((a & 31) << 5) | (b & 31)]}`
    return this.#ulidPrefix + counter + random
  }

  /** Starts the counter at a random value in the lower half of its range, so that it has room to grow. */
  #seed(): void {
    this.#counterHigh = (((this.#pool.word() & 0x03ff) << 16) | this.#pool.word()) & 0x01ffffff
    this.#counterLow = this.#pool.word()
    this.#writePrefix()
  }

  #carry(): void {
    this.#counterLow = 0
    if (++this.#counterHigh >= 2 ** 26) {
      this.#time.borrow()
      this.#seed()
    } else this.#writePrefix()
  }

  #writePrefix(): void {
    const time = hexOf(12)(this.#time.last)
    const versioned = this.#hex(0x7000 | (this.#counterHigh >>> 14))
    const varied = this.#hex(0x8000 | (this.#counterHigh & 0x3fff))
    this.#prefix = flat(`${time.slice(0, 8)}-${time.slice(8)}-${versioned}-${varied}-`)
  }

  #seedUlid(): void {
    this.#ulidHigh = ((this.#pool.word() << 3) | (this.#pool.word() & 7)) & 0x7ffff
    this.#ulidLow = (this.#pool.word() << 4) | (this.#pool.word() & 15)
    this.#writeUlidPrefix()
  }

  #carryUlid(): void {
    this.#ulidLow = 0
    if (++this.#ulidHigh >= 2 ** 20) {
      this.#ulidTime.borrow()
      this.#seedUlid()
    } else this.#writeUlidPrefix()
  }

  #writeUlidPrefix(): void {
    let time = ''
    for (let rest = this.#ulidTime.last, i = 0; i < 5; i++, rest = Math.floor(rest / 1_024))
      time = `${this.#base32[rest % 1_024]}${time}`
    const high = `${this.#base32[this.#ulidHigh >>> 10]}${this.#base32[this.#ulidHigh & 1_023]}`
    this.#ulidPrefix = flat(time + high)
  }
}

/** Reading a character makes V8 flatten a rope. That happens once here, instead of in each ID with this prefix. */
function flat(text: string): string {
  text.charCodeAt(0)
  return text
}

/** The decoded fields of a UUID. */
export interface UuidParts {
  /** The version field, from 0 to 15. RFC 9562 defines versions 1 to 8. */
  readonly version: number
  /** The variant field. Standard UUIDs have `'rfc9562'`. */
  readonly variant: 'ncs' | 'rfc9562' | 'microsoft' | 'reserved'
  /** The timestamp in Unix milliseconds. It is set only for version 7. */
  readonly timeMs?: number
}

const uuidPattern = /^[\da-f]{8}-[\da-f]{4}-[\da-f]{4}-[\da-f]{4}-[\da-f]{12}$/i

/** Tests whether a string is a UUID of any version, ignoring case. */
export function isUuid(text: string): boolean {
  return typeof text === 'string' && uuidPattern.test(text)
}

/** Decodes a UUID's version, variant and timestamp. Throws `invalid-argument` if it is malformed. */
export function parseUuid(text: string): UuidParts {
  if (!isUuid(text)) throw invalidArgument('uuid', text, '8-4-4-4-12 hexadecimal digits')
  const version = Number.parseInt(text.charAt(14), 16)
  const bits = Number.parseInt(text.charAt(19), 16)
  const variant = variantOf(bits)
  if (version !== 7 || variant !== 'rfc9562') return { version, variant }
  return { version, variant, timeMs: Number.parseInt(text.slice(0, 8) + text.slice(9, 13), 16) }
}

/** The variant is given by the leading bits of a hexadecimal digit: 0, 10, 110 or 111. */
function variantOf(digit: number): UuidParts['variant'] {
  if (digit < 0b1000) return 'ncs'
  if (digit < 0b1100) return 'rfc9562'
  return digit < 0b1110 ? 'microsoft' : 'reserved'
}

const ulidPattern = /^[0-7][0-9A-HJKMNP-TV-Z]{25}$/i

/** Tests whether a string is a ULID. */
export function isUlid(text: string): boolean {
  return typeof text === 'string' && ulidPattern.test(text)
}

/** Returns a ULID's timestamp in Unix milliseconds. Throws `invalid-argument` if it is malformed. */
export function ulidTimeMs(text: string): number {
  if (!isUlid(text)) throw invalidArgument('ulid', text, "26 characters of Crockford's base 32")
  let time = 0
  for (const character of text.slice(0, 10).toUpperCase()) time = time * 32 + crockford.indexOf(character)
  return time
}
