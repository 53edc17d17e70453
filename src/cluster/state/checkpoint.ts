// A checkpoint: the snapshot file of a store whose keys are on disk. It has recent changes, and never leaves its node.
//
//     record   length of what follows (4 bytes, little endian) | kind (1 byte) | fields
//     stream   header | added, updated, removed, cleared ... | attached ... | history, pages ... | rest ...
//
// The header begins like a snapshot's. The changes are flushed once this file is durable, and again after a crash
// during that flush. `rest` is a snapshot without keys: leases, sessions, and the history after the pages.
import { asBuffer } from '../../core/base/bytes.ts'
import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { HistoryPage } from '../../core/model/history.ts'
import { KeySums } from '../../core/model/key-sums.ts'
import { type Changes, noChanges } from '../../core/model/layered-versions.ts'
import { LeasedKeys } from '../../core/model/leased-keys.ts'
import { readKeyValue, writeKeyValue } from '../../core/model/reply-codec.ts'
import { checkpointFormat, snapshotMagic } from '../../core/model/snapshot.ts'
import type { PageIds } from './history-files.ts'
import type { StateReader } from './state-form.ts'

/** The format that is written. Format 3, which is still read, lacks the last three kinds of record. */
const format = checkpointFormat
const kinds = {
  header: 1,
  added: 2,
  updated: 3,
  removed: 4,
  attached: 5,
  rest: 6,
  cleared: 7,
  history: 8,
  pages: 9,
} as const
const keyChangeKinds: readonly number[] = [kinds.added, kinds.updated, kinds.removed]
const pageFields = ['id', 'checksum', 'firstRevision', 'lastRevision', 'created', 'deleted', 'bytes'] as const
const recordBytes = 128 * 1024
const lengthBytes = 4

/** The header's bytes between its length and its format number. */
const signature = Buffer.from([kinds.header, snapshotMagic.length, ...Buffer.from(snapshotMagic)])
export const signatureBytes = lengthBytes + signature.length + 1

export function isCheckpoint(start: Uint8Array): boolean {
  const foundFormat = start[signatureBytes - 1]
  return (
    signature.equals(start.subarray(lengthBytes, signatureBytes - 1)) &&
    (foundFormat === 3 || foundFormat === format)
  )
}

export interface CheckpointHeader {
  /** The number in the names of the storage engines' folders. */
  readonly number: number
  /** The engines hold this checkpoint's keys once they have had this many flushes. */
  readonly flushes: number
  /** The size and hash of all keys, including the effect of any large delete. */
  readonly sums: KeySums
}

/** Lists the history pages on disk. Present once the history has a storage engine. */
export interface CheckpointHistory extends PageIds {
  readonly compactRevision: number
  readonly pages: readonly HistoryPage[]
}

export function* writeCheckpoint(
  { number, flushes, sums }: CheckpointHeader,
  { added, updated, removed, cleared }: Changes,
  leased: LeasedKeys,
  history: CheckpointHistory | undefined,
  rest: Iterable<Uint8Array>,
): Generator<Uint8Array> {
  yield* records(kinds.header, [sums], (writer) => {
    writer.raw(signature.subarray(1))
    for (const field of [format, number, flushes, sums.bytes, ...sums.digest.lanes]) writer.uint(field)
  })
  yield* records(kinds.added, added.values(), writeKeyValue)
  yield* records(kinds.updated, updated.values(), writeKeyValue)
  yield* records(kinds.removed, removed.entries(), (writer, [key]) => writer.byteString(key))
  yield* records(kinds.cleared, cleared, (writer, { key, end, low, high }) => {
    for (const bound of [key, end ?? '']) writer.byteString(bound)
    for (const rank of [low, high]) writer.uint(rank)
  })
  yield* records(kinds.attached, leased.entries(), (writer, [key, lease]) => {
    writer.byteString(key)
    writer.uint(lease)
  })
  yield* records(kinds.history, history ? [history] : [], (writer, { firstId, nextId, compactRevision }) => {
    for (const field of [firstId, nextId, compactRevision]) writer.uint(field)
  })
  yield* records(kinds.pages, history?.pages ?? [], (writer, page) => {
    for (const field of pageFields) writer.uint(page[field])
    for (const bound of [page.key, page.end]) writer.byteString(bound)
  })
  yield* records(kinds.rest, rest, (writer, chunk) => writer.raw(chunk))
}

/** Reads a checkpoint in steps, as `SnapshotReader` does. Throws `corrupt`. */
export class CheckpointReader {
  readonly changes = noChanges()
  /** Whether the engines lack the changes. Set it once the header is read; if false, the changes are skipped. */
  needsChanges = true
  readonly leased = new LeasedKeys()
  history: CheckpointHistory | undefined
  #header: CheckpointHeader | undefined
  readonly #pages: HistoryPage[] = []
  readonly #rest: StateReader
  #unread: Buffer = Buffer.alloc(0)

  constructor(rest: StateReader) {
    this.#rest = rest
  }

  get header(): CheckpointHeader | undefined {
    return this.#header
  }

  *add(chunk: Uint8Array): Generator<void, void, undefined> {
    let bytes = this.#unread.length === 0 ? asBuffer(chunk) : Buffer.concat([this.#unread, chunk])
    while (bytes.length >= lengthBytes && bytes.length >= lengthBytes + bytes.readUInt32LE()) {
      const end = lengthBytes + bytes.readUInt32LE()
      const reader = new BinaryReader(bytes.subarray(lengthBytes, end), 'a record of a checkpoint', 'views')
      const kind = reader.byte()
      if (kind === kinds.rest) yield* this.#rest.add(reader.rest())
      else if (this.needsChanges || !keyChangeKinds.includes(kind))
        while (!reader.isAtEnd) this.#read(kind, reader)
      bytes = bytes.subarray(end)
      yield
    }
    this.#unread = bytes
  }

  finish(): CheckpointHeader {
    if (this.#header === undefined || this.#unread.length > 0)
      throw new AlthingError('corrupt', 'the checkpoint is truncated in the middle of a record')
    return this.#header
  }

  #read(kind: number, reader: BinaryReader): void {
    if (kind === kinds.header) {
      // Skip the magic and the format, which `isCheckpoint` has checked.
      reader.text()
      reader.uint()
      const number = reader.uint()
      const flushes = reader.uint()
      this.#header = { number, flushes, sums: new KeySums(reader.uint(), [reader.uint(), reader.uint()]) }
    } else if (kind === kinds.added || kind === kinds.updated) {
      const kv = readKeyValue(reader)
      this.changes[kind === kinds.added ? 'added' : 'updated'].set(kv.key, kv)
    } else if (kind === kinds.removed) this.changes.removed.set(reader.byteString(), true)
    else if (kind === kinds.attached) this.leased.move(reader.byteString(), 0, reader.uint())
    else if (kind === kinds.cleared) {
      const span = { key: reader.byteString(), end: reader.byteString() || null }
      this.changes.cleared = [...this.changes.cleared, { ...span, low: reader.uint(), high: reader.uint() }]
    } else if (kind === kinds.history) {
      const ids = { firstId: reader.uint(), nextId: reader.uint() }
      this.history = { ...ids, compactRevision: reader.uint(), pages: this.#pages }
    } else if (kind === kinds.pages) {
      const numbers = Object.fromEntries(pageFields.map((field) => [field, reader.uint()]))
      this.#pages.push({ ...numbers, key: reader.byteString(), end: reader.byteString() } as HistoryPage)
    } else throw reader.corrupt(`has an unknown kind ${kind}`)
  }
}

/** Writes the items as records of one kind, with as many in each record as fit. */
function* records<Item>(
  kind: number,
  items: Iterable<Item>,
  write: (writer: BinaryWriter, item: Item) => void,
): Generator<Uint8Array> {
  let writer: BinaryWriter | undefined
  for (const item of items) {
    if (writer === undefined) {
      writer = new BinaryWriter(recordBytes + 8 * 1024)
      writer.beginFrame()
      writer.byte(kind)
    }
    write(writer, item)
    if (writer.length < recordBytes) continue
    writer.endFrame(0)
    yield writer.finish()
    writer = undefined
  }
  writer?.endFrame(0)
  if (writer !== undefined) yield writer.finish()
}
