// What a partition is asked besides commands, and its answers, as bytes. The decoders throw `corrupt`.
import { bytesFromText, textFromBytes } from '../../../../core/base/bytes.ts'
import { BinaryReader, BinaryWriter } from '../../../../core/contracts/binary.ts'
import type { LogRecord, PartitionState, ReadReply, ReadRequest } from '../../../../core/contracts/log.ts'
import { readBatch } from '../../model/batch.ts'
import { type Frame, frameBytes, framesIn } from './frame.ts'

export type Query =
  | ({ readonly type: 'read' } & Required<ReadRequest>)
  | { readonly type: 'state' }
  | { readonly type: 'offsetAt'; readonly timeMs: number }

/** The first byte; above those of commands. */
const types = { read: 16, state: 17, offsetAt: 18 } as const

export function encodeQuery(query: Query): Uint8Array {
  const writer = new BinaryWriter(32)
  writer.byte(types[query.type])
  if (query.type === 'offsetAt') writer.uint(query.timeMs)
  if (query.type === 'read')
    for (const each of [query.offset, query.bytesMax, query.waitMs]) writer.uint(each)
  return writer.finish()
}

export function decodeQuery(bytes: Uint8Array): Query {
  const reader = new BinaryReader(bytes, 'a query of a partition')
  switch (reader.byte()) {
    case types.read:
      return { type: 'read', offset: reader.uint(), bytesMax: reader.uint(), waitMs: reader.uint() }
    case types.state:
      return { type: 'state' }
    case types.offsetAt:
      return { type: 'offsetAt', timeMs: reader.uint() }
    default:
      throw reader.corrupt('is of an unknown type')
  }
}

/** The answer to a command, and to `offsetAt`. Empty: not known yet. */
export function encodeOffset(offset: number | undefined): Uint8Array {
  const writer = new BinaryWriter(8)
  if (offset !== undefined) writer.uint(offset)
  return writer.finish()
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

/** Frames as they are stored, after two offsets: for a reader `next` and the high watermark, for a follower the base and the end of the segments. */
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

/** Here, at the reader, batches become records. */
export function decodeReadReply(bytes: Uint8Array, from: number): ReadReply {
  const { low: next, high: highWatermark, frames } = decodeFrames(bytes)
  const records: LogRecord[] = []
  for (const frame of frames) readBatch(frame.batch, frame, from, records)
  return { records, next, highWatermark }
}
