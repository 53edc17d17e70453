import { assert } from '../../base/assert.ts'

/**
 * The memory that the application shares with its renewal thread. Each slot holds monotonic milliseconds, and is
 * accessed as an atomic 64-bit word, since a plain Float64Array may tear between threads.
 *
 * | slot | written by | meaning |
 * | --- | --- | --- |
 * | 0 | application | when its event loop last ran |
 * | 1 | thread | when its own loop last ran |
 * | 2, 3 | thread | the length and end of its last stall |
 * | 4.. | application at the grant, then either | when this lease's last acknowledged renewal was sent |
 */
export class SharedSlots {
  readonly buffer: SharedArrayBuffer
  readonly #words: BigInt64Array

  static allocate(leases: number): SharedSlots {
    return new SharedSlots(new SharedArrayBuffer((firstLeaseSlot + leases) * 8))
  }

  constructor(buffer: SharedArrayBuffer) {
    assert(buffer.byteLength >= firstLeaseSlot * 8, 'the shared memory is too small', {
      bytes: buffer.byteLength,
    })
    this.buffer = buffer
    this.#words = new BigInt64Array(buffer)
  }

  get applicationAliveMs(): number {
    return this.#read(0)
  }

  set applicationAliveMs(nowMs: number) {
    this.#write(0, nowMs)
  }

  get threadAliveMs(): number {
    return this.#read(1)
  }

  set threadAliveMs(nowMs: number) {
    this.#write(1, nowMs)
  }

  get threadStall(): { readonly lengthMs: number; readonly endMs: number } {
    return { lengthMs: this.#read(2), endMs: this.#read(3) }
  }

  set threadStall(stall: { readonly lengthMs: number; readonly endMs: number }) {
    this.#write(2, stall.lengthMs)
    this.#write(3, stall.endMs)
  }

  sentMs(slot: number): number {
    return this.#read(slot)
  }

  setSentMs(slot: number, sentMs: number): void {
    assert(slot >= firstLeaseSlot, 'this slot is not for leases', { slot })
    this.#write(slot, sentMs)
  }

  /** Both loops may renew a lease. The later renewal counts, whichever is acknowledged first. */
  advanceSentMs(slot: number, sentMs: number): void {
    for (let seen = Atomics.load(this.#words, slot); numberOfBits(seen) < sentMs;)
      seen = Atomics.compareExchange(this.#words, slot, seen, bitsOfNumber(sentMs))
  }

  #read(slot: number): number {
    return numberOfBits(Atomics.load(this.#words, slot))
  }

  #write(slot: number, value: number): void {
    Atomics.store(this.#words, slot, bitsOfNumber(value))
  }
}

export const firstLeaseSlot = 4

/** Two views of the same eight bytes, to convert without allocating: every check of a lock reads a slot. */
const numbers = new Float64Array(1)
const bits = new BigInt64Array(numbers.buffer)

function bitsOfNumber(value: number): bigint {
  numbers[0] = value
  return bits[0] as bigint
}

function numberOfBits(value: bigint): number {
  bits[0] = value
  return numbers[0] as number
}
