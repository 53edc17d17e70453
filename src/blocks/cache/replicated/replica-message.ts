import { BinaryReader, BinaryWriter } from '../../../core/contracts/binary.ts'
import type { HybridTimestamp } from '../../../protocols/clocks/hybrid-clock.ts'
import type { Entry, Version } from './entry.ts'
import { fanOut } from '../../../protocols/convergent/hash-tree.ts'

export type ReplicaMessage =
  /** The upper nodes of the sender's hash tree. */
  | { readonly kind: 'tops'; readonly hashes: readonly bigint[] }
  /** The leaves below one of them. */
  | { readonly kind: 'leaves'; readonly top: number; readonly hashes: readonly bigint[] }
  /** All keys of a leaf, each with the hash of its versions. */
  | { readonly kind: 'keys'; readonly leaf: number; readonly keys: ReadonlyMap<string, bigint> }
  | Entries

export interface Entries {
  readonly kind: 'entries'
  readonly entries: ReadonlyMap<string, Entry>
  /** The sender asks for the receiver's entries of these keys. */
  readonly wanted: readonly string[]
  /** Over 0: the receiver answers with it, whether it has the entries or not. */
  readonly asks: number
  readonly answers: number
}

export interface ReplicaFrame {
  /** The sender's time; 0n: it has none yet. */
  readonly now: HybridTimestamp
  /** All that was written up to then is gone. */
  readonly floor: HybridTimestamp
  readonly message: ReplicaMessage
}

const kinds = ['tops', 'leaves', 'keys', 'entries'] as const

export function encodeReplicaFrame({ now, floor, message }: ReplicaFrame): Uint8Array {
  const writer = new BinaryWriter()
  writer.bigUint(now)
  writer.bigUint(floor)
  writer.byte(kinds.indexOf(message.kind))
  switch (message.kind) {
    case 'tops':
      for (const hash of message.hashes) writer.bigUint(hash)
      break
    case 'leaves':
      writer.uint(message.top)
      for (const hash of message.hashes) writer.bigUint(hash)
      break
    case 'keys':
      writer.uint(message.leaf)
      writeMap(writer, message.keys, (hash) => writer.bigUint(hash))
      break
    case 'entries':
      writer.uint(message.asks)
      writer.uint(message.answers)
      writer.uint(message.wanted.length)
      for (const key of message.wanted) writer.text(key)
      writeMap(writer, message.entries, (entry) => writeEntry(writer, entry))
  }
  return writer.finish()
}

/** Throws `corrupt`. */
export function decodeReplicaFrame(bytes: Uint8Array): ReplicaFrame {
  const reader = new BinaryReader(bytes, 'a message of a replicated cache')
  const now = reader.bigUint(64)
  const floor = reader.bigUint(64)
  const message = readMessage(reader)
  reader.end()
  return { now, floor, message }
}

function readMessage(reader: BinaryReader): ReplicaMessage {
  const kind = kinds[reader.byte()]
  if (kind === undefined) throw reader.corrupt('is of no known kind')
  switch (kind) {
    case 'tops':
      return { kind, hashes: readHashes(reader) }
    case 'leaves':
      return { kind, top: readIndex(reader, fanOut), hashes: readHashes(reader) }
    case 'keys':
      return {
        kind,
        leaf: readIndex(reader, fanOut * fanOut),
        keys: readMap(reader, () => reader.bigUint(64)),
      }
    case 'entries': {
      const asks = reader.uint()
      const answers = reader.uint()
      const wanted = Array.from({ length: reader.count() }, () => reader.text())
      return { kind, asks, answers, wanted, entries: readMap(reader, () => readEntry(reader)) }
    }
  }
}

function writeEntry(writer: BinaryWriter, { seen, versions }: Entry): void {
  writeMap(writer, seen, (stamp) => writer.bigUint(stamp))
  writer.uint(versions.length)
  for (const { writer: name, stamp, text } of versions) {
    writer.text(name)
    writer.bigUint(stamp)
    writer.byte(text === undefined ? 0 : 1)
    if (text !== undefined) writer.text(text)
  }
}

function readEntry(reader: BinaryReader): Entry {
  const seen = readMap(reader, () => reader.bigUint(64))
  const versions = Array.from({ length: reader.count(3) }, (): Version => {
    const writer = reader.text()
    const stamp = reader.bigUint(64)
    return { writer, stamp, text: reader.byte() === 0 ? undefined : reader.text() }
  })
  const [newest, ...others] = versions
  if (newest === undefined) throw reader.corrupt('has an entry without a version')
  if (versions.some(({ writer, stamp }) => (seen.get(writer) ?? 0n) < stamp))
    throw reader.corrupt('has a version that its clock does not know')
  return { seen, versions: [newest, ...others] }
}

function writeMap<V>(writer: BinaryWriter, map: ReadonlyMap<string, V>, write: (value: V) => void): void {
  writer.uint(map.size)
  for (const [key, value] of map) {
    writer.text(key)
    write(value)
  }
}

function readMap<V>(reader: BinaryReader, read: () => V): Map<string, V> {
  const map = new Map<string, V>()
  for (let left = reader.count(2); left > 0; left--) {
    const key = reader.text()
    map.set(key, read())
  }
  return map
}

function readHashes(reader: BinaryReader): bigint[] {
  return Array.from({ length: fanOut }, () => reader.bigUint(64))
}

function readIndex(reader: BinaryReader, end: number): number {
  const index = reader.uint()
  if (index >= end) throw reader.corrupt('names a place outside of the tree')
  return index
}
