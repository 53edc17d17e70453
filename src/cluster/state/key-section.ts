import type { ByteString } from '../../core/base/bytes.ts'
import { hashOf } from '../../core/model/changed-keys.ts'
import { KeyList, wordAt } from './key-list.ts'
import { type Address, addressBytes, fingerprintMask } from './key-segments.ts'

/** A section's entry for one page, which is a record with a sorted run of keys. */
export interface Page {
  readonly firstKey: ByteString
  readonly address: Address
  /** The address of each key's version, in key order. */
  readonly rows: Buffer
}

/** The size of a row number (2 bytes) and an address: a page and its end row, or a patched row and its version. */
export const pairBytes = 2 + addressBytes

/** The offset, within an address, of the slot that identifies the record's segment. */
const slotAt = 4
export const noRow = -1
export const severalRows = -2

export function fingerprintOf(key: ByteString): number {
  return hashOf(key) & fingerprintMask
}

/**
 * One part of the index of a store's keys on disk. It locates the versions (keys with their values) of about two
 * thousand neighbouring keys, in about seven bytes each. Row `i` holds the address of its `i`-th key's version. An
 * address includes 11 bits of the key's hash, its fingerprint, so a lookup rarely needs the keys themselves.
 *
 * Its layout is: first key of each page | end row and address of each page | rows.
 */
export class Section {
  readonly firstKeys: KeyList
  readonly record: Buffer
  readonly #pagesAt: number
  readonly #rowsAt: number

  static of(pages: readonly Page[]): Section {
    const bytes = pages.reduce((sum, { rows }) => sum + pairBytes + rows.length, 0)
    const { record } = KeyList.of(
      pages.map(({ firstKey }) => firstKey),
      bytes,
    )
    const section = new Section(record)
    let row = 0
    for (const [page, { address, rows }] of pages.entries()) {
      record.set(rows, section.#rowsAt + row * addressBytes)
      row += rows.length / addressBytes
      writePair(record, section.#pagesAt + page * pairBytes, row, address)
    }
    return section
  }

  constructor(record: Buffer) {
    this.record = record
    this.firstKeys = new KeyList(record)
    this.#pagesAt = this.firstKeys.end
    this.#rowsAt = this.#pagesAt + this.firstKeys.count * pairBytes
  }

  get keyCount(): number {
    return this.firstRow(this.firstKeys.count)
  }

  firstRow(page: number): number {
    return page === 0 ? 0 : wordAt(this.record, this.#pagesAt + (page - 1) * pairBytes)
  }

  pageAddress(page: number): Address {
    return readAddress(this.record, this.#pagesAt + page * pairBytes + 2)
  }

  /** The page's only row with this key fingerprint, or `noRow`, or `severalRows`. */
  find(page: number, fingerprint: number): number {
    let found = noRow
    const { record } = this
    const lowByte = fingerprint & 0xff
    const end = this.firstRow(page + 1)
    for (let row = this.firstRow(page); row < end; row++) {
      const at = this.#rowsAt + row * addressBytes
      if (record[at] !== lowByte || (wordAt(record, at) & fingerprintMask) !== fingerprint) continue
      if (found !== noRow) return severalRows
      found = row
    }
    return found
  }

  /** A row's current address. `patches` lists the rows changed since the section was written, and the last wins. */
  address(row: number, patches: Buffer): Address {
    for (let at = patches.length - pairBytes; at >= 0; at -= pairBytes)
      if (patches[at] === (row & 0xff) && wordAt(patches, at) === row) return readAddress(patches, at + 2)
    return readAddress(this.record, this.#rowsAt + row * addressBytes)
  }

  /** The rows that point into a segment marked in `slots`, or did before a patch. */
  rowsInto(slots: Uint8Array, patches: Buffer): Set<number> {
    const rows = new Set<number>()
    const { record, keyCount } = this
    for (let row = 0, at = this.#rowsAt + slotAt; row < keyCount; row++, at += addressBytes)
      if (slots[wordAt(record, at)] === 1) rows.add(row)
    for (let at = 0; at < patches.length; at += pairBytes)
      if (slots[wordAt(patches, at + 2 + slotAt)] === 1) rows.add(wordAt(patches, at))
    return rows
  }

  pages(patches: Buffer): Page[] {
    const rows = Buffer.from(this.record.subarray(this.#rowsAt))
    for (let at = 0; at < patches.length; at += pairBytes)
      rows.writeUIntLE(readAddress(patches, at + 2), wordAt(patches, at) * addressBytes, addressBytes)
    return this.firstKeys.all().map((firstKey, page) => ({
      firstKey,
      address: this.pageAddress(page),
      rows: rows.subarray(this.firstRow(page) * addressBytes, this.firstRow(page + 1) * addressBytes),
    }))
  }
}

export function readAddress(bytes: Buffer, at: number): Address {
  return wordAt(bytes, at) + wordAt(bytes, at + 2) * 2 ** 16 + wordAt(bytes, at + 4) * 2 ** 32
}

export function writePair(bytes: Buffer, at: number, row: number, address: Address): void {
  bytes.writeUInt16LE(row, at)
  bytes.writeUIntLE(address, at + 2, addressBytes)
}
