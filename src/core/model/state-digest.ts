import { mixBits } from '../base/mix-bits.ts'
import type { KeyValue, LeaseId } from '../contracts/store.ts'

/**
 * An incremental 64-bit digest of a set: the sum of its members' hashes, in two 32-bit lanes (after Bellare
 * and Micciancio, 1997). It does not depend on the order of changes. It detects accidental corruption, but is
 * not cryptographic.
 */
export class StateDigest {
  #high: number
  #low: number

  constructor([high, low]: StateDigest['lanes'] = [0, 0]) {
    this.#high = high | 0
    this.#low = low | 0
  }

  /** Adds a key version to the digest. */
  addVersion(kv: KeyValue): void {
    hashVersion(kv)
    this.#high = (this.#high + highLane) | 0
    this.#low = (this.#low + lowLane) | 0
  }

  /** Removes a key version from the digest. */
  removeVersion(kv: KeyValue): void {
    hashVersion(kv)
    this.#high = (this.#high - highLane) | 0
    this.#low = (this.#low - lowLane) | 0
  }

  /** Subtracts another digest from this one. */
  removeAll(other: StateDigest): void {
    this.#high = (this.#high - other.#high) | 0
    this.#low = (this.#low - other.#low) | 0
  }

  /** Adds a lease to the digest (`sign` 1), or removes it (`sign` -1). */
  countLease(lease: LeaseId, ttlMs: number, sign: 1 | -1): void {
    this.countNumbers(leaseSeed, [lease, ttlMs], sign)
  }

  /** Adds a tuple of numbers to the digest (`sign` 1), or removes it (`sign` -1). */
  countNumbers(seed: number, numbers: readonly number[], sign: 1 | -1 = 1): void {
    begin(seed)
    for (const value of numbers) mixNumber(value)
    finish()
    this.#high = (this.#high + sign * highLane) | 0
    this.#low = (this.#low + sign * lowLane) | 0
  }

  /** The digest as two unsigned 32-bit integers. */
  get lanes(): readonly [high: number, low: number] {
    return [this.#high >>> 0, this.#low >>> 0]
  }

  /** Hashes this digest with the given numbers, and returns 16 hexadecimal digits. */
  text(numbers: readonly number[]): string {
    begin(textSeed)
    mix(this.#high)
    mix(this.#low)
    for (const value of numbers) mixNumber(value)
    finish()
    return hex(highLane) + hex(lowLane)
  }
}

const versionSeed = 0x2545f491
const leaseSeed = 0x6c62272e
const textSeed = 0x1b873593
/** The factors are odd, so each step is a bijection: inputs that differ in one word differ in both lanes. */
const highFactor = 0x85ebca6b
const lowFactor = 0x27d4eb2f

// The two lanes of the hash in progress. Hashing is synchronous, so they are never shared. Returning two numbers
// instead would cost an allocation on every write.
let highLane = 0
let lowLane = 0

/** Hashes a text of any characters, with one word for each. */
export function textDigest(text: string): number {
  begin(textSeed)
  for (let i = 0; i < text.length; i++) mix(text.charCodeAt(i))
  finish()
  return highLane
}

/** The inner loop of every write. The lanes are local variables here, so that they stay in registers. */
function hashVersion({ key, value, createRevision, modRevision, version, lease }: KeyValue): void {
  let high = versionSeed
  let low = ~versionSeed
  for (let i = 0; i < key.length; i++) {
    const word = key.charCodeAt(i)
    high = Math.imul(rotate5(high) ^ word, highFactor)
    low = Math.imul(rotate13(low) ^ word, lowFactor)
  }
  const bytes = value.length
  const whole = bytes & ~3
  let i = 0
  for (; i < whole; i += 4) {
    const word =
      (value[i] as number) |
      ((value[i + 1] as number) << 8) |
      ((value[i + 2] as number) << 16) |
      ((value[i + 3] as number) << 24)
    high = Math.imul(rotate5(high) ^ word, highFactor)
    low = Math.imul(rotate13(low) ^ word, lowFactor)
  }
  highLane = high
  lowLane = low
  for (; i < bytes; i++) mix(value[i] as number)
  mix(key.length)
  mix(bytes)
  mixNumber(createRevision)
  mixNumber(modRevision)
  mixNumber(version)
  mixNumber(lease)
  finish()
}

function begin(seed: number): void {
  highLane = seed
  lowLane = ~seed
}

function mix(word: number): void {
  highLane = Math.imul(rotate5(highLane) ^ word, highFactor)
  lowLane = Math.imul(rotate13(lowLane) ^ word, lowFactor)
}

function rotate5(lane: number): number {
  return (lane << 5) | (lane >>> 27)
}

function rotate13(lane: number): number {
  return (lane << 13) | (lane >>> 19)
}

/** Mixes in a number from 0 to 2^53-1, as two words. */
function mixNumber(value: number): void {
  mix(value | 0)
  mix((value / 0x1_0000_0000) | 0)
}

/** Spreads every bit over both lanes (the finalizer of MurmurHash3). */
function finish(): void {
  highLane ^= lowLane
  highLane = mixBits(highLane)
  lowLane = mixBits(lowLane ^ highLane)
}

function hex(lane: number): string {
  return (lane >>> 0).toString(16).padStart(8, '0')
}
