// Space management for a store's keys on disk. Records are appended to segments, and space is freed a segment at a
// time, as in a log-structured file system (Rosenblum and Ousterhout, 1992).
import { assert } from '../../core/base/assert.ts'
import { asBuffer } from '../../core/base/bytes.ts'
import { type BinaryReader, type BinaryWriter, readList, writeList } from '../../core/contracts/binary.ts'
import type { EngineRecord, EngineView } from '../../core/contracts/world.ts'
import { checked, seal } from './key-records.ts'

/** A record's 48-bit location: segment slot (16), number in the segment (16), size class (5), key fingerprint (11). */
export type Address = number
export const addressBytes = 6
const fingerprintBits = 11
export const fingerprintMask = 2 ** fingerprintBits - 1

const maxSlots = 2 ** 16
const maxRecords = 2 ** 16
/** The bytes of each size class: 32, 45, 64, 90, and so on. So an address tells a record's size without a read. */
const classBytes = Array.from({ length: 32 }, (_, sizeClass) => (sizeClass % 2 ? 45 : 32) << (sizeClass >> 1))

/** Segments may take this many times their live bytes. A lower factor would move more records per put. */
const spaceFactor = 2
/** A garbage collection scans all sections, so it frees at least this share of the store. */
const collectedShare = 1 / 128
/** A segment counts as at least this share of the store, so that small ones get merged and files stay few. */
const smallestShare = 1 / 1_024

interface Segment {
  /** A number that is never reused, unlike the segment's slot. */
  readonly serial: number
  readonly prefix: string
  /** The number of the flush that wrote it. */
  readonly from: number
  records: number
  bytes: number
  liveBytes: number
}

export interface DeadSegment extends Pick<Segment, 'serial' | 'records' | 'from'> {
  /** The number of the first flush that no longer refers to it. */
  readonly end: number
}

export const slotOf = (address: Address): number => Math.floor(address / 2 ** 32)
const numberOf = (address: Address): number => address >>> 16
export const bytesOf = (address: Address): number => classBytes[(address >>> fingerprintBits) & 31] as number

export function segmentPrefix(serial: number): string {
  return `w${serial.toString(36).padStart(7, '0')}`
}

export function recordName(prefix: string, number: number): string {
  return prefix + String.fromCharCode(number >> 8, number & 0xff)
}

/** The segments as of one flush. The next flush changes a clone. */
export class Segments {
  /** The segments that are still to be dropped from the engine, oldest first. */
  dead = new Set<DeadSegment>()
  /** The records that were appended, but not yet written. */
  unwritten: EngineRecord[] = []
  unwrittenBytes = 0
  readonly #bySlot = new Map<number, Segment>()
  #flushes = 0
  #nextSerial = 1
  #open: Segment | undefined
  #openSlot = 0

  static read(reader: BinaryReader): Segments {
    const segments = new Segments()
    const next = (): number => reader.uint()
    segments.#nextSerial = next()
    for (let left = reader.count(); left > 0; left--) {
      const slot = next()
      const serial = next()
      const from = next()
      const records = next()
      const bytes = next()
      const liveBytes = next()
      segments.#bySlot.set(slot, { serial, prefix: segmentPrefix(serial), from, records, bytes, liveBytes })
    }
    segments.dead = new Set(
      readList(reader, () => ({ serial: next(), records: next(), from: next(), end: next() })),
    )
    return segments
  }

  write(writer: BinaryWriter): void {
    writer.uint(this.#nextSerial)
    writeList(writer, [...this.#bySlot], (_, [slot, { serial, from, records, bytes, liveBytes }]) => {
      for (const field of [slot, serial, from, records, bytes, liveBytes]) writer.uint(field)
    })
    writeList(writer, [...this.dead], (_, { serial, records, from, end }) => {
      for (const field of [serial, records, from, end]) writer.uint(field)
    })
  }

  cloneFor(flushes: number): Segments {
    const copy = new Segments()
    for (const [slot, segment] of this.#bySlot) copy.#bySlot.set(slot, { ...segment })
    copy.#nextSerial = this.#nextSerial
    copy.#flushes = flushes
    copy.dead = new Set(this.dead)
    return copy
  }

  /** Reads and verifies a record. Throws `corrupt`, or the view's error. */
  get(view: EngineView, address: Address): Buffer {
    return this.checked(address, view.get(this.nameOf(address)))
  }

  nameOf(address: Address): string {
    return recordName(this.#segmentAt(address).prefix, numberOf(address))
  }

  /** Throws `corrupt` unless `record` is the one at `address`. */
  checked(address: Address, record: Uint8Array | undefined): Buffer {
    return asBuffer(checked(record, seedOf(this.#segmentAt(address).serial, numberOf(address))))
  }

  /** Seals `record` in place, appends it to the open segment, and returns its address. */
  append(record: Buffer, fingerprint = 0): Address {
    if (this.#open === undefined || this.#open.records === maxRecords) this.#open = this.#begin()
    const segment = this.#open
    const number = segment.records++
    const sizeClass = Math.max(0, Math.min(31, Math.round(2 * Math.log2(record.length / 32))))
    const address =
      (this.#openSlot * maxRecords + number) * 2 ** 16 + (sizeClass << fingerprintBits) + fingerprint
    segment.bytes += bytesOf(address)
    segment.liveBytes += bytesOf(address)
    this.unwritten.push([recordName(segment.prefix, number), seal(record, seedOf(segment.serial, number))])
    this.unwrittenBytes += record.length
    return address
  }

  takeUnwritten(): EngineRecord[] {
    this.unwrittenBytes = 0
    return this.unwritten.splice(0)
  }

  /** Makes later records go into a new segment. */
  endSegment(): void {
    this.#open = undefined
  }

  release(address: Address): void {
    this.#segmentAt(address).liveBytes -= bytesOf(address)
  }

  /** Marks the slots of the emptiest segments with a 1, to be collected. `undefined` if there is little garbage. */
  chooseVictims(): Uint8Array | undefined {
    let live = 0
    for (const { liveBytes } of this.#bySlot.values()) live += liveBytes
    const scored = [...this.#bySlot].map(([slot, { records, bytes, liveBytes }]) => {
      const countedBytes = records === maxRecords ? bytes : Math.max(bytes, smallestShare * live)
      return { slot, garbage: countedBytes - liveBytes, liveShare: liveBytes / countedBytes }
    })
    let excess = scored.reduce((sum, { garbage }) => sum + garbage, 0) - (spaceFactor - 1) * live
    if (excess <= 0) return undefined
    const victims = new Uint8Array(maxSlots)
    for (const { slot, garbage } of scored.sort((a, b) => a.liveShare - b.liveShare)) {
      if (excess < -collectedShare * live) break
      victims[slot] = 1
      excess -= garbage
    }
    return victims
  }

  /** Ends the flush: segments without a live record become dead. */
  finish(victims: Uint8Array | undefined): void {
    for (const [slot, { serial, from, records, liveBytes }] of this.#bySlot) {
      assert(victims?.[slot] === 1 ? liveBytes === 0 : liveBytes >= 0, 'each record is released once', {
        serial,
        liveBytes,
      })
      if (liveBytes > 0) continue
      this.#bySlot.delete(slot)
      this.dead.add({ serial, records, from, end: this.#flushes })
    }
  }

  #segmentAt(address: Address): Segment {
    return this.#bySlot.get(slotOf(address)) as Segment
  }

  #begin(): Segment {
    while (this.#bySlot.has(this.#openSlot)) this.#openSlot++
    assert(this.#openSlot < maxSlots, 'small segments are merged before the slots run out')
    const serial = this.#nextSerial++
    const segment = {
      serial,
      prefix: segmentPrefix(serial),
      from: this.#flushes,
      records: 0,
      bytes: 0,
      liveBytes: 0,
    }
    this.#bySlot.set(this.#openSlot, segment)
    return segment
  }
}

function seedOf(serial: number, number: number): number {
  return ((serial << 16) | number) >>> 0
}
