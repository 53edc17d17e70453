// How a topic's partition is stored in a JetStream stream. An append is one message, so it is stored whole or not at
// all. JetStream numbers messages, not records, so an offset is the sum of the records in all earlier messages. To
// keep that sum short, each message carries the latest position that its writer knew. No writer waits for another.
import { BinaryReader, BinaryWriter } from '../../../../core/contracts/binary.ts'
import { refusal } from '../../../../core/contracts/errors.ts'
import type { AppendRequest } from '../../../../core/contracts/log.ts'
import { writeBatch } from '../../model/batch.ts'
import type { StoredMessage } from '../../../../engines/nats/nats-library.ts'

// The state of a partition after the message with this `sequence`. `start` is its first readable offset.
export interface Position {
  readonly sequence: number
  /** The offset of the next record. */
  readonly next: number
  /** The size of all batches ever appended. */
  readonly bytes: number
  readonly start: number
}

export const origin: Position = { sequence: 0, next: 0, bytes: 0, start: 0 }

/** An append of `count` records, or a trim, which has none. `known` is the position that its writer knew. */
export interface BatchMessage {
  readonly sequence: number
  readonly timeMs: number
  readonly known: Position
  readonly count: number
  /** From this message on, the partition starts at this offset or a later one. */
  readonly start: number
  readonly batch: Uint8Array
}

const format = 1

/** Returns the bytes to publish, and how many of them are the batch. */
export function encodeMessage(
  known: Position,
  start: number,
  { records, compression = 'none' }: AppendRequest,
): { readonly data: Uint8Array; readonly batchBytes: number } {
  const writer = new BinaryWriter(4_096)
  writer.byte(format)
  for (const number of [known.sequence, known.next, known.bytes, known.start, records.length, start])
    writer.uint(number)
  const headBytes = writer.length
  if (records.length > 0) writeBatch(writer, records, compression)
  return { data: writer.finish(), batchBytes: writer.length - headBytes }
}

/** Throws `incompatible-peer` or `corrupt`. */
export function decodeMessage({ seq, time, data }: StoredMessage): BatchMessage {
  const reader = new BinaryReader(data, 'a message of a topic')
  if (reader.byte() !== format)
    throw refusal(
      'incompatible-peer',
      `message ${seq} of a topic's stream was not written by this version of Althing. If a later release wrote it, use a newer Althing`,
    )
  const known = { sequence: reader.uint(), next: reader.uint(), bytes: reader.uint(), start: reader.uint() }
  return {
    sequence: seq,
    timeMs: time.getTime(),
    known,
    count: reader.uint(),
    start: reader.uint(),
    batch: reader.rest(),
  }
}

export function after(before: Position, count: number, bytes: number, start: number): Position {
  return {
    sequence: before.sequence + 1,
    next: before.next + count,
    bytes: before.bytes + bytes,
    start: Math.max(before.start, start),
  }
}

export function afterMessage(before: Position, { count, batch, start }: BatchMessage): Position {
  return after(before, count, batch.byteLength, start)
}

// The position before the first of some consecutive messages, if one of them carries a position within or just before
// them. Its `start` may be that of a later position, which makes no difference after the last message.
export function positionBefore(run: readonly BatchMessage[]): Position | undefined {
  const first = (run[0] as BatchMessage).sequence
  const anchor = [origin, ...run.map((message) => message.known)].find(
    ({ sequence }) => sequence >= first - 1 && sequence < first + run.length,
  )
  if (anchor === undefined) return undefined
  let { next, bytes } = anchor
  for (const { count, batch } of run.slice(0, anchor.sequence - first + 1)) {
    next -= count
    bytes -= batch.byteLength
  }
  return { sequence: first - 1, next, bytes, start: anchor.start }
}
