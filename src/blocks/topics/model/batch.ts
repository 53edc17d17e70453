// The format of a batch: the records of one append, the same on the wire and on disk. The client encodes it and the
// reader decodes it. A node passes it on whole.
//
// batch    compression (byte), then the records, deflated or not
// record   which parts follow (byte), offsets skipped before it, key, value, headers
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { BinaryReader, BinaryWriter } from '../../../core/contracts/binary.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { type AppendRequest, logLimits, type LogRecord, type NewRecord } from '../../../core/contracts/log.ts'

export type Compression = NonNullable<AppendRequest['compression']>

/** Where a batch is in its partition. */
export interface BatchPlace {
  /** The offset of its first record, before any compaction. */
  readonly offset: number
  readonly timeMs: number
}

const plain = 0
const deflated = 1
const has = { key: 1, value: 2, headers: 4, gap: 8 } as const
const allParts = 15

export function compressionOf(batch: Uint8Array): Compression {
  return batch[0] === deflated ? 'gzip' : 'none'
}

/** Writes a batch to `writer`. `gapBefore` returns how many offsets before a record are unused. */
export function writeBatch<Item extends NewRecord>(
  writer: BinaryWriter,
  records: readonly Item[],
  compression: Compression,
  gapBefore?: (record: Item, i: number) => number,
): void {
  const body = compression === 'none' ? writer : new BinaryWriter(4_096)
  writer.byte(compression === 'none' ? plain : deflated)
  for (let i = 0; i < records.length; i++) {
    const record = records[i] as Item
    writeRecord(body, record, gapBefore?.(record, i) ?? 0)
  }
  if (body !== writer) writer.raw(deflateRawSync(body.finish(), { level: 1 }))
}

/** Encodes the records that compaction kept of the batch at `offset`, preserving their offsets. */
export function thinnedBatch(
  offset: number,
  kept: readonly LogRecord[],
  compression: Compression,
): Uint8Array {
  const writer = new BinaryWriter(4_096)
  const gapBefore = (record: LogRecord, i: number): number =>
    record.offset - (kept[i - 1]?.offset ?? offset - 1) - 1
  writeBatch(writer, kept, compression, gapBefore)
  return writer.finish()
}

/** Adds the records at or after offset `from` to `records`, as views of the batch. Throws `corrupt`. */
export function readBatch(batch: Uint8Array, place: BatchPlace, from: number, records: LogRecord[]): void {
  const reader = bodyOf(batch)
  const { timeMs } = place
  for (let { offset } = place; !reader.isAtEnd; offset++) {
    const parts = reader.byte()
    if (parts & has.gap) offset += reader.uint()
    if (offset < from) {
      skipRecord(reader, parts)
      continue
    }
    const key = parts & has.key ? reader.bytes() : undefined
    const value = parts & has.value ? reader.bytes() : undefined
    const headers = parts & has.headers ? readHeaders(reader) : undefined
    records.push({ offset, timeMs, key, value, headers })
  }
}

/** Validates a batch that a client sent, so that a malformed one cannot stop the readers. Throws `corrupt`. */
export function surveyBatch(batch: Uint8Array): { readonly count: number; readonly hasAllKeys: boolean } {
  const reader = bodyOf(batch)
  let count = 0
  let hasAllKeys = true
  for (; !reader.isAtEnd; count++) {
    const parts = reader.byte()
    if (parts > allParts || parts & has.gap) throw reader.corrupt('has a record of an unknown kind')
    if (!(parts & has.key)) hasAllKeys = false
    skipRecord(reader, parts)
  }
  return { count, hasAllKeys }
}

function skipRecord(reader: BinaryReader, parts: number): void {
  if (parts & has.key) reader.skipBytes()
  if (parts & has.value) reader.skipBytes()
  if (parts & has.headers) readHeaders(reader)
}

function writeRecord(writer: BinaryWriter, { key, value, headers }: NewRecord, gap: number): void {
  const named = headers === undefined ? undefined : Object.entries(headers)
  const hasHeaders = named !== undefined && named.length > 0
  writer.byte(
    (key === undefined ? 0 : has.key) |
      (value === undefined ? 0 : has.value) |
      (hasHeaders ? has.headers : 0) |
      (gap === 0 ? 0 : has.gap),
  )
  if (gap !== 0) writer.uint(gap)
  if (key !== undefined) writer.bytes(key)
  if (value !== undefined) writer.bytes(value)
  if (!hasHeaders) return
  writer.uint(named.length)
  for (const [name, text] of named) {
    writer.text(name)
    writer.text(text)
  }
}

function readHeaders(reader: BinaryReader): Record<string, string> {
  // `fromEntries` rather than assignment, because a header may be named `__proto__`.
  return Object.fromEntries(Array.from({ length: reader.count(2) }, () => [reader.text(), reader.text()]))
}

function bodyOf(batch: Uint8Array): BinaryReader {
  const body = batch.subarray(1)
  const what = 'a batch of topic messages'
  if (batch[0] === plain) return new BinaryReader(body, what)
  if (batch[0] !== deflated) throw new AlthingError('corrupt', `${what} uses an unknown compression codec`)
  try {
    return new BinaryReader(inflateRawSync(body, { maxOutputLength: logLimits.maxBatchBytes }), what)
  } catch (cause) {
    throw new AlthingError('corrupt', `${what} is damaged, and cannot be decompressed`, { cause })
  }
}
