/** The parts that messages, journal and snapshots share. Readers throw `corrupt`. */
import {
  type BinaryReader,
  type BinaryWriter,
  readFlag,
  readList,
  readNumbers,
  writeFlag,
  writeList,
  writeNumbers,
} from '../../core/contracts/binary.ts'
import { hasSeen } from '../clocks/dotted-versions.ts'
import type { Causes } from './causes.ts'
import type { Entry, Item, Version } from './entry.ts'
import type { Stamps } from './stamps.ts'
import type { View } from './view.ts'

export function writeStamps(writer: BinaryWriter, stamps: Stamps): void {
  writer.uint(stamps.size)
  for (const [node, stamp] of stamps) {
    writer.uint(node)
    writer.uint(stamp)
  }
}

export function readStamps(reader: BinaryReader): Stamps {
  return new Map(readList(reader, () => [reader.uint(), reader.uint()] as const))
}

export function writeCauses(writer: BinaryWriter, causes: Causes): void {
  writer.uint(causes.length)
  for (const cause of causes) for (const part of cause) writer.uint(part)
}

export function readCauses(reader: BinaryReader): Causes {
  return readList(reader, () => [reader.uint(), reader.uint(), reader.uint()] as const)
}

export function writeView(writer: BinaryWriter, { revision, holders, members, evicted }: View): void {
  writer.uint(revision)
  for (const ids of [holders, members, evicted]) writeNumbers(writer, ids)
}

export function readView(reader: BinaryReader): View {
  return {
    revision: reader.uint(),
    holders: readNumbers(reader),
    members: readNumbers(reader),
    evicted: readNumbers(reader),
  }
}

export function writeItem(writer: BinaryWriter, [key, { seen, versions, keepsSiblings }]: Item): void {
  writer.byteString(key)
  writeStamps(writer, seen)
  writeList(writer, versions, writeVersion)
  writeFlag(writer, keepsSiblings)
}

export function readItem(reader: BinaryReader): Item {
  const key = reader.byteString()
  const entry: Entry = {
    seen: readStamps(reader),
    versions: readList(reader, readVersion),
    keepsSiblings: readFlag(reader),
  }
  if (entry.versions.length === 0) throw reader.corrupt('has a key without versions')
  if (!entry.versions.every((version) => hasSeen(entry, version)))
    throw reader.corrupt('has a version that its clock does not cover')
  return [key, entry]
}

function writeVersion(writer: BinaryWriter, version: Version): void {
  writer.uint(version.writer)
  writer.uint(version.stamp)
  writeCauses(writer, version.after)
  writeFlag(writer, version.value !== undefined)
  if (version.value !== undefined) writer.bytes(version.value)
}

function readVersion(reader: BinaryReader): Version {
  return {
    writer: reader.uint(),
    stamp: reader.uint(),
    after: readCauses(reader),
    value: readFlag(reader) ? reader.value() : undefined,
  }
}
