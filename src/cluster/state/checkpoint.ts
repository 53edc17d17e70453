// What the snapshot file of a store on disk holds in place of all keys. It never leaves its node.
//
//     record   length of what follows (4 bytes, little endian) | kind (1 byte) | fields
//     stream   header | added, updated, removed ... | attached ... | rest ...
//
// The header begins like a snapshot's, with a format that earlier releases refuse. The changes are the layer that is flushed once this file is durable:
// after a crash during that flush, they complete it. `rest` is a snapshot without `key` records: leases, history and sessions.
import { BTree } from '../../core/base/btree.ts'
import { asBuffer, type ByteString } from '../../core/base/bytes.ts'
import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { KeySums } from '../../core/model/key-space.ts'
import { type Changes, noChanges } from '../../core/model/layered-versions.ts'
import type { AttachedKeys } from '../../core/model/leases.ts'
import { readKeyValue, writeKeyValue } from '../../core/model/reply-codec.ts'
import { snapshotMagic, type StoreState, writeSnapshot } from '../../core/model/snapshot.ts'
import { type SnapshotContent, SnapshotReader } from '../../core/model/snapshot-reader.ts'
import type { KeySummary } from '../../core/model/store-model.ts'

const format = 3
const kinds = { header: 1, added: 2, updated: 3, removed: 4, attached: 5, rest: 6 } as const
const recordBytes = 128 * 1024
const lengthBytes = 4

/** How the header goes on after its length. */
const signature = Buffer.from([kinds.header, snapshotMagic.length, ...Buffer.from(snapshotMagic), format])
export const signatureBytes = lengthBytes + signature.length

export function isCheckpoint(start: Uint8Array): boolean {
  return signature.equals(start.subarray(lengthBytes, signatureBytes))
}

export interface CheckpointHeader {
  /** Of the engines' folders. */
  readonly number: number
  /** The engines hold this checkpoint's keys after so many flushes. */
  readonly flushes: number
}

export function* writeCheckpoint(
  { number, flushes }: CheckpointHeader,
  { added, updated, removed }: Changes,
  state: StoreState,
  { sums, attached }: KeySummary,
): Generator<Uint8Array> {
  yield* records(kinds.header, [sums], (writer) => {
    writer.raw(signature.subarray(1))
    for (const field of [number, flushes, sums.bytes, ...sums.digest.lanes]) writer.uint(field)
  })
  yield* records(kinds.added, added.values(), writeKeyValue)
  yield* records(kinds.updated, updated.values(), writeKeyValue)
  yield* records(kinds.removed, removed.entries(), (writer, [key]) => writer.byteString(key))
  yield* records(kinds.attached, attached.keys.entries(), (writer, [i, key]) => {
    writer.byteString(key)
    writer.uint(attached.leases[i] as number)
  })
  const rest = writeSnapshot({
    ...state,
    keys: { ...state.keys, current: new BTree<ByteString, KeyValue>() },
  })
  yield* records(kinds.rest, rest, (writer, chunk) => writer.raw(chunk))
}

/** Reads a checkpoint in steps, as `SnapshotReader` does. Throws `corrupt`. */
export class CheckpointReader {
  readonly changes = noChanges()
  /** Whether the engines lack the changes. Set it once the header is known: other changes are skipped. */
  needsChanges = true
  #header: (CheckpointHeader & { readonly sums: KeySums }) | undefined
  readonly #attached: AttachedKeys = { leases: [], keys: [] }
  readonly #rest = new SnapshotReader()
  #unread: Buffer = Buffer.alloc(0)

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
      else if (kind === kinds.header || kind === kinds.attached || this.needsChanges)
        while (!reader.isAtEnd) this.#read(kind, reader)
      bytes = bytes.subarray(end)
      yield
    }
    this.#unread = bytes
  }

  /** All but the versions. */
  *finish(): Generator<void, SnapshotContent, undefined> {
    if (this.#header === undefined || this.#unread.length > 0)
      throw new AlthingError('corrupt', 'the checkpoint ends within a record')
    const content = yield* this.#rest.finish()
    for (const [i, key] of this.#attached.keys.entries()) {
      content.leaseTable.move(key, 0, this.#attached.leases[i] as number)
      if (i % 2_048 === 0) yield
    }
    return { ...content, keySums: this.#header.sums }
  }

  #read(kind: number, reader: BinaryReader): void {
    if (kind === kinds.header) {
      reader.text()
      reader.uint()
      const [number, flushes] = [reader.uint(), reader.uint()]
      this.#header = { number, flushes, sums: new KeySums(reader.uint(), [reader.uint(), reader.uint()]) }
    } else if (kind === kinds.added || kind === kinds.updated) {
      const kv = readKeyValue(reader)
      this.changes[kind === kinds.added ? 'added' : 'updated'].set(kv.key, kv)
    } else if (kind === kinds.removed) this.changes.removed.set(reader.byteString(), true)
    else if (kind === kinds.attached) {
      this.#attached.keys.push(reader.byteString())
      this.#attached.leases.push(reader.uint())
    } else throw reader.corrupt(`has an unknown kind ${kind}`)
  }
}

/** Many items go into one record. */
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
