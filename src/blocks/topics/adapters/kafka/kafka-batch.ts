// Encodes and decodes Kafka's record batches, format 2. The client library's codec verifies no checksum, and encodes
// at a third of the speed.
import { compressionsAlgorithmsByBitmask, crc32c } from '@platformatic/kafka'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { errorText } from '../../../../core/base/error-text.ts'
import { refusal } from '../../../../core/contracts/errors.ts'
import {
  type AppendRequest,
  logLimits,
  type LogRecord,
  type NewRecord,
} from '../../../../core/contracts/log.ts'
import { recordBytes } from '../../../../core/contracts/log-arguments.ts'
import { keyFromBytes, keyToBytes } from '../../binary-keys.ts'

/** Where each field begins. The length counts from `leaderEpoch`, and the checksum from `attributes`. */
const at = {
  ...{ length: 8, leaderEpoch: 12, magic: 16, checksum: 17, attributes: 21, lastOffsetDelta: 23 },
  ...{ firstTime: 27, maxTime: 35, producerId: 43, epoch: 51, sequence: 53, count: 57, records: 61 },
}
const attributeBits = { codec: 7, gzip: 1, zstd: 4, appendTime: 8, transaction: 16, control: 32 }

/** How the brokers identify a producer. */
export interface ProducerIdentity {
  readonly producerId: bigint
  readonly producerEpoch: number
  readonly transactionalId?: string
}

export type BatchSender = ProducerIdentity & { readonly firstSequence: number }

export interface Batch {
  /** The offset after the batch. Compaction may have deleted its last records, or all of them. */
  readonly end: number
  readonly producerId: bigint
  readonly isTransactional: boolean
  readonly isControl: boolean
  readonly records: readonly LogRecord[]
}

export async function encodeBatch(
  { records, compression }: AppendRequest,
  sender: BatchSender | undefined,
  timeMs: number,
): Promise<Buffer> {
  const room = records.reduce((sum, record) => sum + recordBytes(record), at.records)
  const cursor = new Cursor(Buffer.allocUnsafe(room), at.records)
  records.forEach((record, index) => cursor.writeRecord(record, index))
  let batch = cursor.bytes.subarray(0, cursor.at)
  if (compression === 'gzip')
    batch = Buffer.concat([batch.subarray(0, at.records), await promisify(gzip)(batch.subarray(at.records))])
  const attributes =
    (compression === 'gzip' ? attributeBits.gzip : 0) |
    (sender?.transactionalId ? attributeBits.transaction : 0)
  batch.writeBigInt64BE(0n)
  batch.writeInt32BE(batch.length - at.leaderEpoch, at.length)
  batch.writeInt32BE(-1, at.leaderEpoch)
  batch.writeInt8(2, at.magic)
  batch.writeInt16BE(attributes, at.attributes)
  batch.writeInt32BE(records.length - 1, at.lastOffsetDelta)
  for (const field of [at.firstTime, at.maxTime]) batch.writeBigInt64BE(BigInt(Math.floor(timeMs)), field)
  batch.writeBigInt64BE(sender?.producerId ?? -1n, at.producerId)
  batch.writeInt16BE(sender?.producerEpoch ?? -1, at.epoch)
  batch.writeInt32BE(sender?.firstSequence ?? -1, at.sequence)
  batch.writeInt32BE(records.length, at.count)
  batch.writeUInt32BE(crc32c(batch.subarray(at.attributes)), at.checksum)
  return batch
}

/** Stops at a batch that the broker has truncated, or once the batches have expanded to the largest read size. */
export function decodeBatches(bytes: Buffer): Batch[] {
  const batches: Batch[] = []
  for (let rest = bytes, expanded = 0; rest.length > at.magic && expanded < logLimits.maxReadBytes;) {
    const size = at.leaderEpoch + rest.readUInt32BE(at.length)
    if (size > rest.length) break
    if (rest[at.magic] !== 2)
      throw refusal('incompatible-peer', 'the topic has records in a format from before Kafka 0.11')
    try {
      const body = bodyOf(rest.subarray(0, size))
      batches.push(batchOf(rest, new Cursor(body, 0)))
      expanded += body.length
    } catch (error) {
      throw refusal(
        'corrupt',
        `Kafka's batch at offset ${rest.readBigInt64BE()} is damaged: ${errorText(error)}`,
      )
    }
    rest = rest.subarray(size)
  }
  return batches
}

function bodyOf(batch: Buffer): Buffer {
  if (batch.length < at.records || batch.readUInt32BE(at.checksum) !== crc32c(batch.subarray(at.attributes)))
    throw new Error('the record batch has a checksum mismatch')
  const body = batch.subarray(at.records)
  const codec = body.length === 0 ? 0 : batch.readInt16BE(at.attributes) & attributeBits.codec
  const algorithm = compressionsAlgorithmsByBitmask[codec]
  if (algorithm?.available === true) return algorithm.decompressSync(body)
  throw new Error(`its compression ${codec} is unknown`)
}

function batchOf(head: Buffer, body: Cursor): Batch {
  const attributes = head.readInt16BE(at.attributes)
  const first = Number(head.readBigInt64BE())
  const hasAppendTime = (attributes & attributeBits.appendTime) !== 0
  const timeMs = Number(head.readBigInt64BE(hasAppendTime ? at.maxTime : at.firstTime))
  const records: LogRecord[] = []
  for (let left = head.readInt32BE(at.count); left > 0; left--)
    records.push(body.readRecord(first, timeMs, hasAppendTime))
  return {
    end: first + head.readInt32BE(at.lastOffsetDelta) + 1,
    producerId: head.readBigInt64BE(at.producerId),
    isTransactional: (attributes & attributeBits.transaction) !== 0,
    isControl: (attributes & attributeBits.control) !== 0,
    records,
  }
}

/** Reads and writes records. They consist of zigzag varints, and of bytes after their length, which is -1 for null. */
class Cursor {
  readonly bytes: Buffer
  at: number

  constructor(bytes: Buffer, start: number) {
    this.bytes = bytes
    this.at = start
  }

  writeRecord({ key, value, headers }: NewRecord, index: number): void {
    const fields = headers === undefined ? [] : Object.entries(headers).flat().map(keyToBytes)
    // The attributes and the time take one byte each.
    const fixed = 2 + intSize(index) + fieldSize(key) + fieldSize(value) + intSize(fields.length / 2)
    this.#writeInt(fields.reduce((sum, field) => sum + fieldSize(field), fixed))
    // The record has no attributes, and the same time as the batch.
    this.#writeInt(0)
    this.#writeInt(0)
    this.#writeInt(index)
    this.#writeField(key)
    this.#writeField(value)
    this.#writeInt(fields.length / 2)
    for (const field of fields) this.#writeField(field)
  }

  /** If another client has repeated a header, the last one counts. */
  readRecord(firstOffset: number, batchTimeMs: number, hasAppendTime: boolean): LogRecord {
    const end = this.#readInt() + this.at
    // Skip the attributes byte, which is unused.
    this.at++
    const laterMs = this.#readInt()
    const offset = firstOffset + this.#readInt()
    const key = this.#readField()
    const value = this.#readField()
    let texts: [string, string][] | undefined
    for (let left = this.#readInt(); left > 0; left--)
      (texts ??= []).push([this.#readText(), this.#readText()])
    if (this.at !== end || end > this.bytes.length) throw new Error(`record ${offset} has a wrong length`)
    const timeMs = hasAppendTime ? batchTimeMs : batchTimeMs + laterMs
    return { offset, timeMs, key, value, headers: texts && Object.fromEntries(texts) }
  }

  #writeInt(value: number): void {
    let rest = (value << 1) ^ (value >> 31)
    for (; rest > 127; rest >>>= 7) this.bytes[this.at++] = rest | 128
    this.bytes[this.at++] = rest
  }

  #writeField(field: Uint8Array | undefined): void {
    this.#writeInt(field?.length ?? -1)
    if (field === undefined) return
    this.bytes.set(field, this.at)
    this.at += field.length
  }

  #readInt(): number {
    let zigzag = 0
    for (let scale = 1, byte = 128; byte > 127; scale *= 128) {
      byte = this.bytes.readUInt8(this.at++)
      zigzag += (byte & 127) * scale
    }
    return zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2
  }

  #readField(): Buffer | undefined {
    const length = this.#readInt()
    return length < 0 ? undefined : this.bytes.subarray(this.at, (this.at += length))
  }

  #readText(): string {
    const field = this.#readField()
    return field === undefined ? '' : keyFromBytes(field)
  }
}

function intSize(value: number): number {
  return Math.ceil((33 - Math.clz32(value)) / 7)
}

function fieldSize(field: Uint8Array | undefined): number {
  return field === undefined ? 1 : intSize(field.length) + field.length
}
