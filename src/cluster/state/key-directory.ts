import { crc32 } from 'node:zlib'
import { asBuffer, type ByteString } from '../../core/base/bytes.ts'
import { type BinaryReader, BinaryWriter, readFlag, writeFlag } from '../../core/contracts/binary.ts'
import type { EngineRecord, EngineView } from '../../core/contracts/world.ts'
import { checked, damaged, readerOf, recordOf, seal } from './key-records.ts'
import type { Section } from './key-section.ts'
import { type Address, Segments } from './key-segments.ts'
import { refuseNewerFormat } from '../../core/contracts/newer-format.ts'

const format = 2
const headName = 'head'
const sectionsPerPart = 256

/** Refers to a section on disk. The same object is used until the section is rewritten. */
export interface SectionHandle {
  readonly firstKey: ByteString
  readonly keyCount: number
  readonly address: Address
  /** Set while the section is in the `SectionCache`. */
  cached: Section | undefined
}

/** Returns a reader of the index's head record, positioned at its format. Throws `corrupt`. */
export function readHead(index: EngineView): BinaryReader {
  return readerOf(checked(index.get(headName), crc32(headName)))
}

/**
 * The in-memory root of the index of a store's keys on disk, as of one flush. It lists the sections. Each section
 * covers a run of keys, and has one row per key with its value's address (see `key-records.ts`). `ranks[i]` keys come
 * before section `i`. No section is empty.
 */
export class KeyDirectory {
  readonly flushes: number
  readonly segments: Segments
  readonly sections: SectionHandle[] = []
  /** For each section, the rows changed since it was written, oldest first. They save rewriting the section. */
  readonly patches: Buffer[] = []
  readonly ranks: number[] = [0]
  /** True right after a conversion, when records of the first format may be left in the engines. */
  isConverted = false
  readonly #firstKeys: ByteString[] = []
  #lastSection = 0

  /** Reads the directory from the index engine. Throws `corrupt`. */
  static read(index: EngineView): KeyDirectory {
    const head = readHead(index)
    const foundFormat = head.uint()
    refuseNewerFormat("the index of the store's key files", foundFormat, format)
    if (foundFormat !== format)
      throw damaged(
        `the store's key files have format version ${foundFormat}, but this program reads 1 and ${format}`,
      )
    const flushes = head.uint()
    const parts = head.uint()
    const isConverted = readFlag(head)
    const directory = new KeyDirectory(flushes, Segments.read(head))
    directory.isConverted = isConverted
    for (let part = 0; part < parts; part++) {
      const [name, seed] = directory.#partNameAndSeed(part)
      for (const reader = readerOf(checked(index.get(name), seed)); !reader.isAtEnd;) {
        const firstKey = reader.byteString()
        const keyCount = reader.uint()
        const address = reader.uint()
        directory.add({ firstKey, keyCount, address, cached: undefined }, asBuffer(reader.bytes()))
      }
    }
    return directory
  }

  constructor(flushes = 0, segments = new Segments()) {
    this.flushes = flushes
    this.segments = segments
  }

  get keyCount(): number {
    return this.ranks.at(-1) as number
  }

  add(section: SectionHandle, patches: Buffer): void {
    this.sections.push(section)
    this.patches.push(patches)
    this.ranks.push(this.keyCount + section.keyCount)
    this.#firstKeys.push(section.firstKey)
  }

  /** The index of the last section that begins at or before `key`, or -1 if there is none. */
  sectionOf(key: ByteString): number {
    const firstKeys = this.#firstKeys
    // Try the last result first, since the keys of one transaction are often neighbours.
    const last = this.#lastSection
    if (
      last + 1 < firstKeys.length &&
      (firstKeys[last] as ByteString) <= key &&
      key < (firstKeys[last + 1] as ByteString)
    )
      return last
    let low = 0
    for (let high = firstKeys.length; low < high;) {
      const middle = (low + high) >>> 1
      if ((firstKeys[middle] as ByteString) > key) high = middle
      else low = middle + 1
    }
    this.#lastSection = Math.max(0, low - 1)
    return low - 1
  }

  /** The directory's records. Their names alternate between flushes, so the previous flush's stay intact. */
  *partRecords(): Generator<EngineRecord> {
    for (let first = 0; first < this.sections.length; first += sectionsPerPart) {
      const patches = this.patches.slice(first, first + sectionsPerPart)
      const writer = new BinaryWriter(patches.reduce((bytes, { length }) => bytes + length + 64, 0))
      for (const [i, sectionPatches] of patches.entries()) {
        const { firstKey, keyCount, address } = this.sections[first + i] as SectionHandle
        writer.byteString(firstKey)
        writer.uint(keyCount)
        writer.uint(address)
        writer.bytes(sectionPatches)
      }
      const [name, seed] = this.#partNameAndSeed(first / sectionsPerPart)
      yield [name, seal(recordOf(writer), seed)]
    }
  }

  headRecord(): EngineRecord {
    const writer = new BinaryWriter()
    writer.uint(format)
    writer.uint(this.flushes)
    writer.uint(Math.ceil(this.sections.length / sectionsPerPart))
    writeFlag(writer, this.isConverted)
    this.segments.write(writer)
    return [headName, seal(recordOf(writer), crc32(headName))]
  }

  #partNameAndSeed(part: number): readonly [name: string, seed: number] {
    const name = `d${this.flushes % 2}${part}`
    return [name, crc32(name, this.flushes >>> 0)]
  }
}

/** Caches sections in memory, for the directories of all flushes. When it is full, it evicts the oldest. */
export class SectionCache {
  readonly #maxBytes: number
  readonly #handles = new Set<SectionHandle>()
  #bytes = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  add(handle: SectionHandle, section: Section): Section {
    this.#bytes += section.record.length
    for (const oldest of this.#handles) {
      if (this.#bytes <= this.#maxBytes) break
      this.remove(oldest)
    }
    this.#handles.add(handle)
    handle.cached = section
    return section
  }

  remove(handle: SectionHandle): void {
    this.#handles.delete(handle)
    this.#bytes -= handle.cached?.record.length ?? 0
    handle.cached = undefined
  }

  keepOnly(handles: readonly SectionHandle[]): void {
    const kept = new Set(handles)
    for (const handle of this.#handles) if (!kept.has(handle)) this.remove(handle)
  }
}
