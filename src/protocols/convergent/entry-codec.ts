// The binary formats that a leaderless group's messages, journal and snapshots share. Readers throw `corrupt`.
import * as form from '../../core/contracts/binary-format.ts'
import { readList } from '../../core/contracts/binary.ts'
import { hasSeen } from '../clocks/dotted-versions.ts'
import type { Causes } from './causes.ts'
import type { Entry, Item } from './entry.ts'
import type { Stamps } from './stamps.ts'
import type { View } from './view.ts'

const { list, record, uint } = form

export const stamps: form.Format<Stamps> = {
  write(writer, value) {
    writer.uint(value.size)
    for (const pair of value) for (const part of pair) writer.uint(part)
  },
  read: (reader) => new Map(readList(reader, () => [reader.uint(), reader.uint()] as const)),
}

export const causes = list<Causes[number]>({
  write(writer, cause) {
    for (const part of cause) writer.uint(part)
  },
  read: (reader) => [reader.uint(), reader.uint(), reader.uint()],
})

export const viewFormat: form.Format<View> = record({
  revision: uint,
  holders: list(uint),
  members: list(uint),
  evicted: list(uint),
})

const version = record({ writer: uint, stamp: uint, after: causes, value: form.optional(form.ownBytes) })
const versions = form.checked(list(version), ({ length }) => length > 0, 'has a key without versions')
const entry = form.checked<Entry>(
  record({ seen: stamps, versions, keepsSiblings: form.flag }),
  (read) => read.versions.every((each) => hasSeen(read, each)),
  'has a version that its clock does not cover',
)

export const itemList = list<Item>({
  write(writer, item) {
    writer.byteString(item[0])
    entry.write(writer, item[1])
  },
  read: (reader) => [reader.byteString(), entry.read(reader)],
})
