import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { BinaryWriter } from '../contracts/binary.ts'
import type { WatchEvent } from '../contracts/store.ts'
import type { FrozenKeySpace } from './key-space.ts'
import { eventKey, eventRevision, everyKey } from './key-span.ts'
import type { FrozenLeases } from './leases.ts'
import { writeKeyValue, writeReply } from './reply-codec.ts'
import type { FrozenSessions, Session } from './sessions.ts'
import { versionBytes } from './store-size.ts'

/**
 * A frozen state of the store, and the content of a snapshot. A snapshot is a stream of records, cut into chunks at
 * arbitrary points. A record is `length (4 bytes, little endian) | kind (1 byte) | fields`. The stream is `header |
 * lease ... | key ... | event ... | session, reply ... | end`.
 *
 * `key` records are the live keys that have not changed since the compaction, and `event` records hold all later
 * changes. A key's first event also carries the version that it replaced. `end` has the CRC-32 of all earlier
 * records. Equal states give equal bytes.
 */
export interface StoreState {
  readonly keys: FrozenKeySpace
  readonly leases: FrozenLeases
  readonly sessions: FrozenSessions
  /** The configured quota in bytes, or 0 if none is set. */
  readonly quotaBytes: number
}

export const snapshotMagic = 'althing store'
/** Format 2 adds a quota to the header. Without a quota, format 1 is written, which older members can read. */
export const snapshotFormats = { withoutQuota: 1, withQuota: 2 } as const
/** A checkpoint of a store on disk begins like a snapshot, with format 3 or this one. */
export const checkpointFormat = 4
export const recordKinds = { header: 1, lease: 2, key: 3, event: 4, session: 5, reply: 6, end: 7 } as const

const maxChunkBytes = 256 * 1024

export function* writeSnapshot(state: StoreState): Generator<Uint8Array, void, undefined> {
  const stream = new RecordStream()
  writeHeader(stream.next(recordKinds.header), state)
  for (const [lease, ttlMs] of state.leases.ttls.entries()) {
    const writer = stream.next(recordKinds.lease)
    writer.uint(lease)
    writer.uint(ttlMs)
    if (stream.isFull) yield* stream.takeWhole()
  }
  yield* keyChunks(stream, state.keys)
  for (const session of state.sessions.sessions.values()) yield* sessionChunks(stream, session)
  const checksum = stream.checksum()
  stream.next(recordKinds.end).uint(checksum)
  yield* stream.takeWhole()
  if (stream.written().byteLength > 0) yield stream.written()
}

/** SHA-256 of the chunks, in hexadecimal. */
export function hashChunks(chunks: Iterable<Uint8Array>): string {
  const hash = createHash('sha256')
  for (const chunk of chunks) hash.update(chunk)
  return hash.digest('hex')
}

/** The revision that the `key` records show. Events begin after it; revision 1 has none. */
export function baseRevision(compactRevision: number): number {
  return Math.max(1, compactRevision)
}

/** Writes records straight into chunks. A store has millions, so nothing is allocated or summed for each. */
class RecordStream {
  #writer = newChunkWriter()
  /** The offset of the length field of the record that is being written. */
  #openRecordAt: number | undefined
  /** The checksum of the chunks that were taken. */
  #checksum = 0

  get isFull(): boolean {
    return this.#writer.length >= maxChunkBytes
  }

  /** Begins a record, and returns the writer for its fields. */
  next(kind: number): BinaryWriter {
    this.#endRecord()
    this.#openRecordAt = this.#writer.beginFrame()
    this.#writer.byte(kind)
    return this.#writer
  }

  /** Returns the checksum of all records so far. */
  checksum(): number {
    return crc32(this.written(), this.#checksum)
  }

  /** Returns the bytes that have not been taken yet. */
  written(): Uint8Array {
    this.#endRecord()
    return this.#writer.finish()
  }

  /** Yields the chunks that are full, and keeps the rest. */
  *takeWhole(): Generator<Uint8Array, void, undefined> {
    if (!this.isFull) return
    let rest = this.written()
    for (; rest.byteLength >= maxChunkBytes; rest = rest.subarray(maxChunkBytes)) {
      const chunk = rest.subarray(0, maxChunkBytes)
      this.#checksum = crc32(chunk, this.#checksum)
      yield chunk
    }
    this.#writer = newChunkWriter()
    this.#writer.raw(rest)
  }

  #endRecord(): void {
    if (this.#openRecordAt !== undefined) this.#writer.endFrame(this.#openRecordAt)
    this.#openRecordAt = undefined
  }
}

/** Leaves room for most records that cross the chunk's end. */
function newChunkWriter(): BinaryWriter {
  return new BinaryWriter(maxChunkBytes + 16 * 1024)
}

function writeHeader(writer: BinaryWriter, { keys, leases, sessions, quotaBytes }: StoreState): void {
  writer.text(snapshotMagic)
  writer.uint(quotaBytes === 0 ? snapshotFormats.withoutQuota : snapshotFormats.withQuota)
  writer.uint(keys.revision)
  writer.uint(keys.compactRevision)
  writer.uint(leases.nextLease)
  writer.uint(sessions.nextSession)
  writer.uint(sessions.uses)
  if (quotaBytes > 0) writer.uint(quotaBytes)
}

function* keyChunks(stream: RecordStream, keys: FrozenKeySpace): Generator<Uint8Array, void, undefined> {
  const base = baseRevision(keys.compactRevision)
  let skippedBytes = 0
  for (const kv of keys.current.values()) {
    if (kv.modRevision <= base) writeKeyValue(stream.next(recordKinds.key), kv)
    else if (keys.history.needsDisk) skippedBytes += versionBytes(kv)
    if (stream.isFull) yield* stream.takeWhole()
    if (skippedBytes < maxChunkBytes) continue
    // A long history may hold millions of the keys. An empty chunk lets the reader pause.
    skippedBytes = 0
    yield new Uint8Array(0)
  }
  for (const event of keys.history.events(everyKey, base + 1, keys.revision)) {
    writeEvent(stream.next(recordKinds.event), eventRevision(event), event, base)
    if (stream.isFull) yield* stream.takeWhole()
  }
}

export const eventFlags = { put: 1, previousInBase: 2 } as const

/** Writes an event. The version that it replaced is included only if it dates from `base` or earlier. */
export function writeEvent(writer: BinaryWriter, revision: number, event: WatchEvent, base: number): void {
  const previous =
    event.previous !== undefined && event.previous.modRevision <= base ? event.previous : undefined
  writer.uint(revision)
  writer.byte(
    (event.type === 'put' ? eventFlags.put : 0) | (previous === undefined ? 0 : eventFlags.previousInBase),
  )
  writer.byteString(eventKey(event))
  if (event.type === 'put') {
    writer.bytes(event.kv.value)
    writer.uint(event.kv.lease)
  }
  if (previous !== undefined) writeKeyValue(writer, previous)
}

function* sessionChunks(stream: RecordStream, session: Session): Generator<Uint8Array, void, undefined> {
  const head = stream.next(recordKinds.session)
  head.uint(session.id)
  head.text(session.ownerKey)
  head.uint(session.lastUse)
  head.uint(session.acknowledged)
  yield* stream.takeWhole()
  // The order of arrival is no part of the state, so it must not show in the bytes.
  for (const [sequence, reply] of [...session.replies].sort(([a], [b]) => a - b)) {
    const writer = stream.next(recordKinds.reply)
    writer.uint(sequence)
    writeReply(writer, reply)
    yield* stream.takeWhole()
  }
}
