import type { SeededRandom } from './seeded-random.ts'
import { SparseBytes } from './sparse-bytes.ts'

/** The size of a disk sector, in bytes. Each sector is written atomically. */
export const sectorBytes = 512

/** What happens to unsynced writes on power loss. */
export type CrashRule = 'lost' | 'kept' | 'torn'

interface Range {
  readonly start: number
  readonly end: number
}

/** An fsync in flight, and the writes that it covers. */
export interface SyncTicket {
  readonly number: number
  readonly ranges: readonly Range[]
  readonly size: number
}

/** A simulated file's contents, both in the page cache (`#cache`) and on durable storage (`#platter`). */
export class FileContent {
  readonly #cache = new SparseBytes()
  readonly #platter = new SparseBytes()
  readonly #syncing = new Set<SyncTicket>()
  /** The byte ranges that were written since the last sync began. */
  #dirty: Range[] = []
  #lastTicket = 0
  /** The number of the newest sync that has completed, and so has set the durable size. */
  #lastSized = 0

  get size(): number {
    return this.#cache.size
  }

  /** Whether any changes are not yet synced. */
  get hasUnsynced(): boolean {
    return this.#dirty.length > 0 || this.#syncing.size > 0 || this.#cache.size !== this.#platter.size
  }

  read(offset: number, length: number): Uint8Array {
    return this.#cache.read(offset, length)
  }

  write(offset: number, bytes: Uint8Array): void {
    if (bytes.byteLength === 0) return
    const dirtyFrom = Math.min(offset, this.#cache.size)
    this.#cache.write(offset, bytes)
    this.#markDirty(dirtyFrom, offset + bytes.byteLength)
  }

  truncate(size: number): void {
    const before = this.#cache.size
    this.#cache.resize(size)
    this.#markDirty(Math.min(before, size), Math.max(before, size, this.#platter.size))
  }

  beginSync(): SyncTicket {
    // This sync also waits for the ranges of earlier syncs that are still in flight.
    const ranges = [...this.#syncing].flatMap((earlier) => earlier.ranges).concat(this.#dirty)
    const ticket: SyncTicket = { number: ++this.#lastTicket, ranges, size: this.#cache.size }
    this.#dirty = []
    this.#syncing.add(ticket)
    return ticket
  }

  completeSync(ticket: SyncTicket): void {
    if (!this.#syncing.delete(ticket)) return
    // Syncs may finish in another order than they began.
    if (ticket.number > this.#lastSized) this.#platter.resize(ticket.size)
    this.#lastSized = Math.max(this.#lastSized, ticket.number)
    for (const range of ticket.ranges) this.#persist(range.start, range.end)
  }

  /** Abandons an fsync whose process exited before it completed. */
  abortSync(ticket: SyncTicket): void {
    if (this.#syncing.delete(ticket)) this.#dirty = [...ticket.ranges, ...this.#dirty]
  }

  /**
   * Fails an fsync but marks its pages clean. They stay readable, later syncs skip them, and a power loss
   * drops them (Rebello et al., ATC 2020).
   */
  failSync(ticket: SyncTicket, random: SeededRandom): void {
    if (!this.#syncing.delete(ticket)) return
    for (const sector of sectorsOf(ticket.ranges)) {
      if (random.chance(0.5) && sector.end <= this.#platter.size) this.#persist(sector.start, sector.end)
    }
  }

  /** Simulates a power loss by applying `rule` to unsynced writes. Returns the number of sectors lost. */
  losePower(rule: CrashRule, random: SeededRandom): number {
    const unsynced = [...this.#syncing].flatMap((ticket) => ticket.ranges).concat(this.#dirty)
    const sectors = sectorsOf(unsynced)
    let lostCount = 0
    this.#platter.resize(this.#sizeAfter(rule, random))
    for (const sector of sectors) {
      if (rule === 'kept' || (rule === 'torn' && random.chance(0.5))) this.#persist(sector.start, sector.end)
      else lostCount++
    }
    this.#cache.copyFrom(this.#platter)
    this.#dirty = []
    this.#syncing.clear()
    return lostCount
  }

  /** Flips one bit, both on disk and in the page cache. */
  flipBit(byteOffset: number, bit: number): void {
    this.#cache.flipBit(byteOffset, bit)
    this.#platter.flipBit(byteOffset, bit)
  }

  /**
   * Simulates a misdirected write, by copying up to `sectorCount` non-empty sectors from `source`. Never
   * grows the file. Returns whether anything changed.
   */
  overwriteFrom(offset: number, source: FileContent, sourceOffset: number, sectorCount: number): boolean {
    let hasChanged = false
    for (let sector = 0; sector < sectorCount; sector++) {
      const at = offset + sector * sectorBytes
      const bytes = source.read(sourceOffset + sector * sectorBytes, sectorBytes)
      const isWhole = bytes.byteLength === sectorBytes && at + sectorBytes <= this.size
      if (!isWhole || bytes.every((byte) => byte === 0)) break
      if (Buffer.compare(bytes, this.read(at, sectorBytes)) === 0) continue
      this.#cache.write(at, bytes)
      this.#platter.write(at, bytes)
      hasChanged = true
    }
    return hasChanged
  }

  /**
   * The file's size after a power loss. If torn, it is the synced size, the cached size or a sector boundary between.
   */
  #sizeAfter(rule: CrashRule, random: SeededRandom): number {
    const synced = this.#platter.size
    const cached = this.#cache.size
    if (rule === 'lost' || synced === cached) return synced
    if (rule === 'kept') return cached
    const first = Math.ceil(Math.min(synced, cached) / sectorBytes)
    const last = Math.floor(Math.max(synced, cached) / sectorBytes)
    const between = first <= last ? [random.integer(first, last) * sectorBytes] : []
    return random.pick([synced, cached, ...between])
  }

  #persist(start: number, end: number): void {
    const length = Math.min(end, this.#platter.size) - start
    if (length > 0) this.#platter.overwriteFrom(this.#cache, start, length)
  }

  #markDirty(start: number, end: number): void {
    if (start >= end) return
    const last = this.#dirty.at(-1)
    if (last !== undefined && start <= last.end && end >= last.start) {
      this.#dirty[this.#dirty.length - 1] = {
        start: Math.min(start, last.start),
        end: Math.max(end, last.end),
      }
    } else {
      this.#dirty.push({ start, end })
    }
  }
}

/** The whole sectors that the ranges touch, in order and without repeats. */
function sectorsOf(ranges: readonly Range[]): Range[] {
  const numbers = new Set<number>()
  for (const { start, end } of ranges) {
    for (let sector = Math.floor(start / sectorBytes); sector * sectorBytes < end; sector++)
      numbers.add(sector)
  }
  return [...numbers]
    .sort((a, b) => a - b)
    .map((sector) => ({ start: sector * sectorBytes, end: (sector + 1) * sectorBytes }))
}
