// The items in the records of the write-ahead log, and their binary encoding.
import { AlthingError } from '../../core/contracts/errors.ts'
import type { Entry, HardState } from '../../protocols/raft/types.ts'
import {
  decodeEntry,
  encodedEntryBytes,
  readUint53,
  writeEntry,
  writeUint53,
} from '../replication/entry-codec.ts'
import { decodeBeginning, encodeBeginning, type GroupBeginning } from '../storage/group-beginning.ts'
import { type GroupId, isGroupId } from '../replication/group-id.ts'
import type { RetiredGroup } from './retired-groups.ts'
import { refuseNewerFormat } from '../../core/contracts/newer-format.ts'

/** A group's state at the start of a segment, from which recovery continues if earlier segments are gone. */
export interface GroupStart {
  /** Every earlier entry is in an earlier segment, or is covered by a snapshot. */
  readonly nextIndex: number
  readonly hardState: HardState
  /** The configuration that the group was created with. */
  readonly initialConfiguration: GroupBeginning
}

/**
 * A record's payload is a sequence of items, which take effect in order. Each begins with a u8 type and a u32 group.
 *
 *     1 hard state  u53 term, u53 vote
 *     2 entry       u32 length, entry (see entry-codec.ts)
 *     3 reset       u53 index, u53 term: the log starts after this snapshot
 *     4 created     u32 length, initial configuration (see group-beginning.ts)
 *     5 removed     no fields: the group's id is never reused
 *     8 retired     u53 term, u53 vote, u53 index, u53 term: the hard state and last entry of a departed replica
 *
 * A segment's first record restates what recovery needs if earlier segments are gone. Only that record has:
 *
 *     6 group       u53 next index, u53 term, u53 vote, u32 length, initial configuration
 *     7 gone        u32 last: the groups from the item's group to `last` were removed
 *
 * It also repeats the `retired` items, even for a group that has a new replica.
 */
export type Item =
  | { readonly type: 'hardState'; readonly group: GroupId; readonly hardState: HardState }
  | { readonly type: 'entry'; readonly group: GroupId; readonly entry: Entry }
  | { readonly type: 'reset'; readonly group: GroupId; readonly index: number; readonly term: number }
  | { readonly type: 'created'; readonly group: GroupId; readonly initialConfiguration: GroupBeginning }
  | { readonly type: 'removed'; readonly group: GroupId }
  | { readonly type: 'retired'; readonly group: GroupId; readonly kept: RetiredGroup }
  | { readonly type: 'group'; readonly group: GroupId; readonly start: GroupStart }
  | { readonly type: 'gone'; readonly group: GroupId; readonly last: GroupId }

const tags = {
  hardState: 1,
  entry: 2,
  reset: 3,
  created: 4,
  removed: 5,
  group: 6,
  gone: 7,
  retired: 8,
} as const
/** The size of an item's type and group. */
const headBytes = 5
/** The size of two u53 numbers, such as a term and a vote. */
const pairBytes = 16

/** Returns the item's encoded size. */
export function itemBytes(item: Item): number {
  switch (item.type) {
    case 'entry':
      return headBytes + 4 + encodedEntryBytes(item.entry)
    case 'hardState':
    case 'reset':
      return headBytes + pairBytes
    case 'created':
      return headBytes + 4 + encodeBeginning(item.initialConfiguration).byteLength
    case 'removed':
      return headBytes
    case 'retired':
      return headBytes + 2 * pairBytes
    case 'group':
      return headBytes + 8 + pairBytes + 4 + encodeBeginning(item.start.initialConfiguration).byteLength
    case 'gone':
      return headBytes + 4
  }
}

/** Writes the item at `offset` and returns the offset after it. */
export function writeItem(target: Buffer, offset: number, item: Item): number {
  target[offset] = tags[item.type]
  target.writeUInt32LE(item.group, offset + 1)
  const at = offset + headBytes
  switch (item.type) {
    case 'entry':
      target.writeUInt32LE(encodedEntryBytes(item.entry), at)
      return writeEntry(target, at + 4, item.entry)
    case 'hardState':
      return writePair(target, at, item.hardState.term, item.hardState.vote)
    case 'reset':
      return writePair(target, at, item.index, item.term)
    case 'created':
      return writeBytes(target, at, encodeBeginning(item.initialConfiguration))
    case 'removed':
      return at
    case 'retired': {
      const { hardState, last } = item.kept
      return writePair(target, writePair(target, at, hardState.term, hardState.vote), last.index, last.term)
    }
    case 'group': {
      const { nextIndex, hardState } = item.start
      writeUint53(target, at, nextIndex)
      const afterHardState = writePair(target, at + 8, hardState.term, hardState.vote)
      return writeBytes(target, afterHardState, encodeBeginning(item.start.initialConfiguration))
    }
    case 'gone':
      target.writeUInt32LE(item.last, at)
      return at + 4
  }
}

/** Parses a record's payload. Entries are views into it. Throws `corrupt` if it is malformed. */
export function readItems(payload: Buffer): Item[] {
  const reader = new ItemReader(payload)
  const items: Item[] = []
  while (!reader.isAtEnd) items.push(readItem(reader))
  return items
}

function readItem(reader: ItemReader): Item {
  const tag = reader.byte()
  const group = reader.u32()
  if (!isGroupId(group)) throw malformed(`an item has the invalid group id ${group}`)
  switch (tag) {
    case tags.hardState:
      return { type: 'hardState', group, hardState: readHardState(reader) }
    case tags.entry:
      return { type: 'entry', group, entry: decodeEntry(reader.bytes()) }
    case tags.reset:
      return { type: 'reset', group, index: reader.u53(), term: reader.u53() }
    case tags.created:
      return { type: 'created', group, initialConfiguration: decodeBeginning(reader.bytes()) }
    case tags.removed:
      return { type: 'removed', group }
    case tags.retired:
      return { type: 'retired', group, kept: readRetired(reader) }
    case tags.group:
      return { type: 'group', group, start: readStart(reader) }
    case tags.gone:
      return { type: 'gone', group, last: reader.u32() }
    default:
      refuseNewerFormat('an item of the write-ahead log', tag, Math.max(...Object.values(tags)))
      throw malformed(`an item has the unknown type ${tag}`)
  }
}

function readHardState(reader: ItemReader): HardState {
  return { term: reader.u53(), vote: reader.u53() }
}

function readStart(reader: ItemReader): GroupStart {
  const nextIndex = reader.u53()
  const hardState = readHardState(reader)
  return { nextIndex, hardState, initialConfiguration: decodeBeginning(reader.bytes()) }
}

function readRetired(reader: ItemReader): RetiredGroup {
  return { hardState: readHardState(reader), last: { index: reader.u53(), term: reader.u53() } }
}

function writePair(target: Buffer, offset: number, first: number, second: number): number {
  writeUint53(target, offset, first)
  writeUint53(target, offset + 8, second)
  return offset + pairBytes
}

function writeBytes(target: Buffer, offset: number, bytes: Uint8Array): number {
  target.writeUInt32LE(bytes.byteLength, offset)
  target.set(bytes, offset + 4)
  return offset + 4 + bytes.byteLength
}

class ItemReader {
  readonly #payload: Buffer
  #offset = 0

  constructor(payload: Buffer) {
    this.#payload = payload
  }

  get isAtEnd(): boolean {
    return this.#offset >= this.#payload.length
  }

  byte(): number {
    return this.#payload[this.#take(1)] as number
  }

  u32(): number {
    return this.#payload.readUInt32LE(this.#take(4))
  }

  u53(): number {
    return readUint53(this.#payload, this.#take(8))
  }

  /** Reads length-prefixed bytes, as a view. */
  bytes(): Buffer {
    const length = this.u32()
    const from = this.#take(length)
    return this.#payload.subarray(from, from + length)
  }

  #take(length: number): number {
    const from = this.#offset
    if (from + length > this.#payload.length) throw malformed('an item extends past the end of the record')
    this.#offset = from + length
    return from
  }
}

function malformed(reason: string): AlthingError {
  return new AlthingError('corrupt', `a record of the write-ahead log is malformed: ${reason}`)
}
