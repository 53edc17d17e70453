/**
 * A batch with its position in the partition: the unit of segment files, replies to readers, and followers' fetches.
 *
 * checksum of the rest (4)   bytes of the batch (4)   first offset (8)   offsets taken (4)   time (8)   batch
 *
 * The checksum is used only in files. It is seeded with the frame's position, to detect a misdirected disk write.
 */
import type { LogCommand } from '../../model/commands.ts'
import type { PartitionReply } from '../../model/partition-model.ts'
import { crc32 } from 'node:zlib'
import { asBuffer } from '../../../../core/base/bytes.ts'
import { pooledCopy } from '../../../../core/base/pooled-bytes.ts'
import { AlthingError } from '../../../../core/contracts/errors.ts'
import type { BatchPlace } from '../../model/batch.ts'

export interface Frame extends BatchPlace {
  /** The offset after the frame. Compaction does not change it. */
  readonly end: number
  readonly head: Uint8Array
  readonly batch: Uint8Array
}

export const headBytes = 28

export function frameBytes({ batch }: Frame): number {
  return headBytes + batch.byteLength
}

export function makeFrame(offset: number, end: number, timeMs: number, batch: Uint8Array): Frame {
  // Recent frames stay in memory. From Node's shared pool, each head would keep up to 64 KiB of garbage alive.
  const head = asBuffer(pooledCopy(new Uint8Array(headBytes)))
  head.writeUInt32LE(batch.byteLength, 4)
  head.writeDoubleLE(offset, 8)
  head.writeUInt32LE(end - offset, 16)
  head.writeDoubleLE(timeMs, 20)
  return { offset, end, timeMs, head, batch }
}

/** The frame to store for a command that the model has applied. Only a new append has one. */
export function frameOf(command: LogCommand, reply: PartitionReply): Frame | undefined {
  if (command.type !== 'append' || !reply.ok || reply.storedAtMs === undefined) return undefined
  return makeFrame(reply.offset, reply.offset + command.count, reply.storedAtMs, command.batch)
}

/** The size of the frame at `at` according to its head, or the size of a head if even that is incomplete. */
export function announcedBytes(bytes: Buffer, at: number): number {
  return at + headBytes > bytes.length ? headBytes : headBytes + bytes.readUInt32LE(at + 4)
}

/** Verifies the checksum of a frame that is entirely in `bytes`. */
export function isIntact(bytes: Buffer, at: number, seed: number): boolean {
  return bytes.readUInt32LE(at) === crc32(bytes.subarray(at + 4, at + announcedBytes(bytes, at)), seed)
}

/** Parses a frame that is entirely in `bytes`. Its parts are views. */
export function frameAt(bytes: Buffer, at: number): Frame {
  const offset = bytes.readDoubleLE(at + 8)
  return {
    offset,
    end: offset + bytes.readUInt32LE(at + 16),
    timeMs: bytes.readDoubleLE(at + 20),
    head: bytes.subarray(at, at + headBytes),
    batch: bytes.subarray(at + headBytes, at + announcedBytes(bytes, at)),
  }
}

/** Parses the frames of a network message, which has its own checksum. Throws `corrupt`. */
export function framesIn(message: Uint8Array): Frame[] {
  const bytes = asBuffer(message)
  const frames: Frame[] = []
  for (let at = 0; at < bytes.length; at += announcedBytes(bytes, at)) {
    if (at + announcedBytes(bytes, at) > bytes.length)
      throw new AlthingError('corrupt', 'a message batch is truncated')
    frames.push(frameAt(bytes, at))
  }
  return frames
}

/** The frame's head with its checksum, as written to a file. */
export function checkedHead({ head, batch }: Frame, seed: number): Uint8Array {
  const checked = Buffer.from(head)
  checked.writeUInt32LE(crc32(batch, crc32(head.subarray(4), seed)), 0)
  return checked
}
