// The binary encoding of a partition's queries and replies. The decoders throw `corrupt`.
import { bytesFromText, textFromBytes } from '../../../../core/base/bytes.ts'
import { encode, record, uint, union, type ValueOf } from '../../../../core/contracts/binary-format.ts'
import { BinaryReader, BinaryWriter } from '../../../../core/contracts/binary.ts'
import type { LogRecord, PartitionState, ReadReply } from '../../../../core/contracts/log.ts'
import { readBatch } from '../../model/batch.ts'
import { type Frame, frameBytes, framesIn } from './frame.ts'

/** A query's first byte is at least this, which is above those of commands. */
const firstQuery = 16
const queries = {
  read: record({ offset: uint, bytesMax: uint, waitMs: uint }),
  state: record({}),
  offsetAt: record({ timeMs: uint }),
}
const queryFormat = union('type', queries, firstQuery)
export type Query = ValueOf<typeof queryFormat>

export function encodeQuery(query: Query): Uint8Array {
  return encode(queryFormat, query)
}

export function decodeQuery(bytes: Uint8Array): Query {
  return queryFormat.read(new BinaryReader(bytes, 'a query of a partition'))
}

/** The reply to a command or to `offsetAt`. It is empty if the offset is not known yet. */
export function encodeOffset(offset: number | undefined): Uint8Array {
  return offset === undefined ? new Uint8Array(0) : encode(uint, offset, 8)
}

export function decodeOffset(bytes: Uint8Array): number | undefined {
  return bytes.byteLength === 0 ? undefined : new BinaryReader(bytes, 'an offset').uint()
}

export function encodeState(state: PartitionState): Uint8Array {
  return bytesFromText(JSON.stringify(state))
}

export function decodeState(bytes: Uint8Array): PartitionState {
  return JSON.parse(textFromBytes(bytes)) as PartitionState
}

/** Encodes frames after two offsets: a reader gets `next` and the high watermark, a follower the base and end. */
export function encodeFrames(low: number, high: number, frames: readonly Frame[]): Uint8Array {
  const writer = new BinaryWriter(frames.reduce((sum, frame) => sum + frameBytes(frame), 24))
  writer.uint(low)
  writer.uint(high)
  for (const { head, batch } of frames) {
    writer.raw(head)
    writer.raw(batch)
  }
  return writer.finish()
}

export function decodeFrames(bytes: Uint8Array): { low: number; high: number; frames: Frame[] } {
  const reader = new BinaryReader(bytes, 'the batches of a partition')
  return { low: reader.uint(), high: reader.uint(), frames: framesIn(reader.rest()) }
}

/** Runs in the client, which unpacks the batches into records. */
export function decodeReadReply(bytes: Uint8Array, from: number): ReadReply {
  const { low: next, high: highWatermark, frames } = decodeFrames(bytes)
  const records: LogRecord[] = []
  for (const frame of frames) readBatch(frame.batch, frame, from, records)
  return { records, next, highWatermark }
}
