// The commands in a partition's replicated log, and their binary encoding.
import { BinaryReader, BinaryWriter } from '../../../core/contracts/binary.ts'
import type { AppendRequest, ProducerStamp, TransactionMarker } from '../../../core/contracts/log.ts'
import { writeBatch } from './batch.ts'

export interface AppendCommand {
  readonly type: 'append'
  /** The leader's clock time, or the original time if the records come from a backup. */
  readonly timeMs: number
  readonly count: number
  readonly producer: ProducerStamp | undefined
  /** The producer's transaction number, or 0 for none. */
  readonly transaction: number
  /** Set if the records come from a backup, and must keep their offsets. */
  readonly originalOffset: number | undefined
  /** True if the client does not wait for a quorum. */
  readonly isHasty: boolean
  readonly batch: Uint8Array
}

export type LogCommand =
  | AppendCommand
  | ({ readonly type: 'marker' } & TransactionMarker)
  | { readonly type: 'trim'; readonly offset: number }

/** The first byte of a command. Higher values are free for requests that are not commands. */
const types = { append: 1, marker: 2, trim: 3 } as const
const flags = { producer: 1, original: 2, hasty: 4 } as const
/** An append's time follows its type in a fixed number of bytes, so that the leader can write it in place. */
const timeBytes = 6
const maxTimeMs = 2 ** (8 * timeBytes) - 1

export function isCommand(bytes: Uint8Array): boolean {
  return (bytes[0] ?? 0) <= types.trim
}

export function isAppend(bytes: Uint8Array): boolean {
  return bytes[0] === types.append
}

export function encodeAppend(request: AppendRequest): Uint8Array {
  const { records, acks = 'quorum', compression = 'none', producer, transaction = 0, original } = request
  // An estimate of the size, so that the buffer rarely has to grow.
  let bytes = 64 + 3 * (producer?.id.length ?? 0)
  for (const { key, value } of records) bytes += 8 + (key?.byteLength ?? 0) + (value?.byteLength ?? 0)
  const writer = new BinaryWriter(bytes)
  writer.byte(types.append)
  for (let i = 0; i < timeBytes; i++) writer.byte(0)
  writer.byte(
    (producer === undefined ? 0 : flags.producer) |
      (original === undefined ? 0 : flags.original) |
      (acks === 'quorum' ? 0 : flags.hasty),
  )
  writer.uint(records.length)
  if (producer !== undefined) {
    writer.text(producer.id)
    writer.uint(producer.epoch)
    writer.uint(producer.sequence)
    writer.uint(transaction)
  }
  if (original !== undefined) writer.uint(original.offset)
  writeBatch(writer, records, compression)
  const command = writer.finish()
  if (original !== undefined) setTime(command, original.timeMs)
  return command
}

/** Sets the time of an encoded append in place. Returns the time, clamped and rounded down. */
export function setTime(append: Uint8Array, timeMs: number): number {
  const whole = Math.min(maxTimeMs, Math.max(0, Math.floor(timeMs)))
  Buffer.from(append.buffer, append.byteOffset, append.byteLength).writeUIntLE(whole, 1, timeBytes)
  return whole
}

export function encodeMarker({ producer, transaction, outcome }: TransactionMarker): Uint8Array {
  const writer = new BinaryWriter(64)
  writer.byte(types.marker)
  writer.text(producer)
  writer.uint(transaction)
  writer.byte(outcome === 'commit' ? 1 : 0)
  return writer.finish()
}

export function encodeTrim(offset: number): Uint8Array {
  const writer = new BinaryWriter(16)
  writer.byte(types.trim)
  writer.uint(offset)
  return writer.finish()
}

/** Throws `corrupt`. An append's batch is a view of `bytes`, and is not validated. */
export function decodeLogCommand(bytes: Uint8Array): LogCommand {
  const reader = new BinaryReader(bytes, 'a write to a topic partition')
  const command = readCommand(reader)
  reader.end()
  return command
}

function readCommand(reader: BinaryReader): LogCommand {
  switch (reader.byte()) {
    case types.append:
      return readAppend(reader)
    case types.marker: {
      const producer = reader.text()
      const transaction = reader.uint()
      return { type: 'marker', producer, transaction, outcome: reader.byte() === 1 ? 'commit' : 'abort' }
    }
    case types.trim:
      return { type: 'trim', offset: reader.uint() }
    default:
      throw reader.corrupt('is of an unknown type')
  }
}

function readAppend(reader: BinaryReader): AppendCommand {
  let timeMs = 0
  for (let i = 0; i < timeBytes; i++) timeMs += reader.byte() * 256 ** i
  const flagBits = reader.byte()
  const count = reader.uint()
  const producer =
    flagBits & flags.producer
      ? { id: reader.text(), epoch: reader.uint(), sequence: reader.uint() }
      : undefined
  const transaction = producer === undefined ? 0 : reader.uint()
  const originalOffset = flagBits & flags.original ? reader.uint() : undefined
  const isHasty = (flagBits & flags.hasty) !== 0
  return {
    type: 'append',
    timeMs,
    count,
    producer,
    transaction,
    originalOffset,
    isHasty,
    batch: reader.rest(),
  }
}
