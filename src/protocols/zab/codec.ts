import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import { decodeConfiguration } from '../raft/configuration.ts'
import { entryBytes } from '../raft/log.ts'
import type { Entry, LogPosition } from '../raft/types.ts'
import type { Credentials } from './credentials.ts'
import { type Frame, type Packet, peerStates, type Propose } from './packets.ts'

/** The first byte of a frame is its place in this list. */
export const frameKinds = [
  'NOTIFICATION',
  'CEPOCH',
  'NEWEPOCH',
  'CLOSE',
  'ACKEPOCH',
  'DIFF',
  'TRUNC',
  'SNAP',
  'NEWLEADER',
  'ACK-LD',
  'COMMIT-LD',
  'PROPOSE',
  'ACK',
  'COMMIT',
  'PING',
  'PONG',
  'HANDOVER',
] as const satisfies readonly Frame['kind'][]

const entryKinds = ['command', 'empty', 'configuration'] as const

export function encodeFrame(frame: Frame): Uint8Array {
  let bytes = 48
  if (frame.kind === 'PROPOSE') for (const entry of frame.entries) bytes += entryBytes(entry)
  const writer = new BinaryWriter(bytes)
  writer.byte(frameKinds.indexOf(frame.kind))
  if ('nonce' in frame) writer.uint(frame.nonce)
  if ('session' in frame) writer.uint(frame.session)
  if ('sequence' in frame) writer.uint(frame.sequence)
  if ('index' in frame) writer.uint(frame.index)
  if ('round' in frame) writer.uint(frame.round)
  if (frame.kind === 'PROPOSE') writeProposals(writer, frame)
  if (frame.kind === 'NOTIFICATION') {
    writer.byte(peerStates.indexOf(frame.state))
    writer.uint(frame.vote)
    writeCredentials(writer, frame)
  }
  if (frame.kind === 'ACKEPOCH') {
    writer.byte(Number(frame.isPromise))
    writeCredentials(writer, frame)
    writer.uint(frame.epochEnds.length)
    for (const zxid of frame.epochEnds) writeZxid(writer, zxid)
  }
  return writer.finish()
}

/** `undefined` for malformed bytes. The data of entries are views into `bytes`. */
export function decodeFrame(bytes: Uint8Array): Frame | undefined {
  const reader = new BinaryReader(bytes, 'a frame of Zab')
  try {
    const frame = readFrame(reader)
    reader.end()
    return frame
  } catch (cause) {
    if (isAlthingError(cause, 'corrupt')) return undefined
    throw cause
  }
}

function readFrame(reader: BinaryReader): Frame {
  const kind = readChoice(reader, frameKinds)
  switch (kind) {
    case 'NOTIFICATION':
      return { kind, state: readChoice(reader, peerStates), vote: reader.uint(), ...readCredentials(reader) }
    case 'CEPOCH':
      return { kind, nonce: reader.uint() }
    case 'NEWEPOCH':
      return { kind, nonce: reader.uint(), session: reader.uint() }
    case 'CLOSE':
      return { kind, session: reader.uint() }
    default:
      return { session: reader.uint(), sequence: reader.uint(), ...readPacket(reader, kind) }
  }
}

function readPacket(reader: BinaryReader, kind: Packet['kind']): Packet {
  switch (kind) {
    case 'ACKEPOCH': {
      const isPromise = readChoice(reader, [false, true])
      const credentials = readCredentials(reader)
      const epochEnds = Array.from({ length: readLength(reader) }, () => readZxid(reader))
      return { kind, isPromise, ...credentials, epochEnds }
    }
    case 'PROPOSE':
      return { kind, committed: reader.uint(), entries: readEntries(reader) }
    case 'DIFF':
    case 'SNAP':
    case 'NEWLEADER':
    case 'HANDOVER':
      return { kind }
    case 'PING':
    case 'PONG':
      return { kind, round: reader.uint() }
    default:
      return { kind, index: reader.uint() }
  }
}

function writeProposals(writer: BinaryWriter, { committed, entries }: Propose): void {
  writer.uint(committed)
  writer.uint((entries[0] as Entry).index)
  writer.uint(entries.length)
  for (const { kind, term, data } of entries) {
    writer.byte(entryKinds.indexOf(kind))
    writer.uint(term)
    writer.bytes(data)
  }
}

function readEntries(reader: BinaryReader): Entry[] {
  const firstIndex = reader.uint()
  const length = readLength(reader)
  if (firstIndex === 0 || !Number.isSafeInteger(firstIndex + length)) throw reader.corrupt('has a bad index')
  const entries: Entry[] = []
  for (let at = 0; at < length; at++) {
    const kind = readChoice(reader, entryKinds)
    const term = reader.uint()
    const data = reader.bytes()
    if (term < (entries[at - 1]?.term ?? 1)) throw reader.corrupt('has epochs that fall')
    if (kind === 'configuration') decodeConfiguration(data)
    entries.push({ index: firstIndex + at, term, kind, data })
  }
  return entries
}

function writeCredentials(writer: BinaryWriter, { currentEpoch, lastZxid }: Credentials): void {
  writer.uint(currentEpoch)
  writeZxid(writer, lastZxid)
}

function readCredentials(reader: BinaryReader): Credentials {
  return { currentEpoch: reader.uint(), lastZxid: readZxid(reader) }
}

function writeZxid(writer: BinaryWriter, { term, index }: LogPosition): void {
  writer.uint(term)
  writer.uint(index)
}

function readZxid(reader: BinaryReader): LogPosition {
  return { term: reader.uint(), index: reader.uint() }
}

function readLength(reader: BinaryReader): number {
  const length = reader.count(2)
  if (length === 0) throw reader.corrupt('has an empty list')
  return length
}

function readChoice<T>(reader: BinaryReader, choices: readonly T[]): T {
  const choice = choices[reader.byte()]
  if (choice === undefined) throw reader.corrupt('has an unknown tag')
  return choice
}
