// The wire format of Zab's frames, whose types are in `packets.ts`.
import * as form from '../../core/contracts/binary-format.ts'
import type { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { unlessMalformed } from '../machine.ts'
import { decodeConfiguration } from '../raft/configuration.ts'
import { bytesOfEntries } from '../raft/log.ts'
import type { Entry } from '../raft/types.ts'
import { type Frame, peerStates } from './packets.ts'

const { record, uint } = form
const entryKind = form.oneOf('command', 'empty', 'configuration')
const zxid = record({ term: uint, index: uint })
const epochEnds = form.checked(form.list(zxid), ({ length }) => length > 0, 'has an empty list')
const credentials = { currentEpoch: uint, lastZxid: zxid }
const packet = { session: uint, sequence: uint }

const bodies = {
  NOTIFICATION: record({ state: form.oneOf(...peerStates), vote: uint, ...credentials }),
  CEPOCH: record({ nonce: uint }),
  NEWEPOCH: record({ nonce: uint, session: uint }),
  CLOSE: record({ session: uint }),
  ACKEPOCH: record({ ...packet, isPromise: form.flag, ...credentials, epochEnds }),
  DIFF: record(packet),
  TRUNC: record({ ...packet, index: uint }),
  SNAP: record(packet),
  NEWLEADER: record(packet),
  'ACK-LD': record({ ...packet, index: uint }),
  'COMMIT-LD': record({ ...packet, index: uint }),
  PROPOSE: record({ ...packet, committed: uint, entries: { write: writeEntries, read: readEntries } }),
  ACK: record({ ...packet, index: uint }),
  COMMIT: record({ ...packet, index: uint }),
  PING: record({ ...packet, round: uint }),
  PONG: record({ ...packet, round: uint }),
  HANDOVER: record(packet),
} satisfies Record<Frame['kind'], unknown>
const frameFormat: form.Format<Frame> = form.union('kind', bodies)

export const frameKinds = Object.keys(bodies) as readonly Frame['kind'][]

export function encodeFrame(frame: Frame): Uint8Array {
  const expectedBytes = 48 + (frame.kind === 'PROPOSE' ? bytesOfEntries(frame.entries) : 0)
  return form.encode(frameFormat, frame, expectedBytes)
}

/** Returns `undefined` for malformed bytes. The data of entries are views into `bytes`. */
export function decodeFrame(bytes: Uint8Array): Frame | undefined {
  return unlessMalformed(() => form.decode(frameFormat, bytes, 'a frame of Zab'))
}

function writeEntries(writer: BinaryWriter, entries: readonly Entry[]): void {
  writer.uint((entries[0] as Entry).index)
  writer.uint(entries.length)
  for (const { kind, term, data } of entries) {
    entryKind.write(writer, kind)
    writer.uint(term)
    writer.bytes(data)
  }
}

function readEntries(reader: BinaryReader): readonly Entry[] {
  const firstIndex = reader.uint()
  const length = reader.count(2)
  if (length === 0) throw reader.corrupt('has an empty list')
  if (firstIndex === 0 || !Number.isSafeInteger(firstIndex + length))
    throw reader.corrupt('has an invalid log index')
  const entries: Entry[] = []
  for (let at = 0; at < length; at++) {
    const kind = entryKind.read(reader)
    const term = reader.uint()
    const data = reader.bytes()
    if (term < (entries[at - 1]?.term ?? 1))
      throw reader.corrupt('has leader epochs (election numbers) that are out of order')
    if (kind === 'configuration') decodeConfiguration(data)
    entries.push({ index: firstIndex + at, term, kind, data })
  }
  return entries
}
