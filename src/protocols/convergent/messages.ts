import type { ByteString } from '../../core/base/bytes.ts'
import {
  BinaryReader,
  BinaryWriter,
  readFlag,
  readList,
  writeFlag,
  writeList,
} from '../../core/contracts/binary.ts'
import type { Item } from './entry.ts'
import {
  readCauses,
  readItem,
  readStamps,
  readView,
  writeCauses,
  writeItem,
  writeStamps,
  writeView,
} from './entry-codec.ts'
import type { Stamps } from './stamps.ts'
import type { View } from './view.ts'

/** The kinds of field that messages have. */
const fields = {
  number: field<number>(
    (writer, value) => writer.uint(value),
    (reader) => reader.uint(),
  ),
  flag: field(writeFlag, readFlag),
  stamps: field(writeStamps, readStamps),
  causes: field(writeCauses, readCauses),
  key: field<ByteString>(
    (writer, value) => writer.byteString(value),
    (reader) => reader.byteString(),
  ),
  /** Where a range ends, or a transfer goes on. `null`: nowhere. */
  bound: field<ByteString | null>(
    (writer, value) => {
      writeFlag(writer, value !== null)
      if (value !== null) writer.byteString(value)
    },
    (reader) => (readFlag(reader) ? reader.byteString() : null),
  ),
  items: field<readonly Item[]>(
    (writer, value) => writeList(writer, value, writeItem),
    (reader) => readList(reader, readItem),
  ),
  hashes: field<readonly bigint[]>(
    (writer, value) => writeList(writer, value, (_, hash) => writer.bigUint(hash)),
    (reader) => readList(reader, () => reader.bigUint(64)),
  ),
}

/** The messages between copies, with their fields. The order of both is the format: add at the end. */
const bodies = {
  /** Each heartbeat. `echo` is the last `token` that the sender got from the receiver. `stage`: see `Moves`. */
  beat: { top: 'stamps', token: 'number', echo: 'number', stage: 'number', mayLead: 'flag' },
  /** Asks for the entries of a range that the asker's `known` does not cover. */
  fetch: { id: 'number', key: 'key', end: 'bound' },
  fetched: { id: 'number', items: 'items', next: 'bound' },
  /** The first exchange of anti-entropy: the upper level of the hash tree. */
  askTops: { id: 'number' },
  tops: { id: 'number', hashes: 'hashes', isSealed: 'flag', ofDeletes: 'causes' },
  /** The second: the asker's leaves below the tops that differ (`tops`, a set of bits), answered by the entries of the leaves that differ, from `key` on. */
  askLeaves: { id: 'number', tops: 'hashes', hashes: 'hashes', key: 'key' },
  leaves: { id: 'number', items: 'items', next: 'bound' },
  /** Quorum. It holds every write that its sender took after the stamp `after`, up to `through`. An `id` over 0 asks for `stored`. */
  store: { id: 'number', items: 'items', after: 'number', through: 'number' },
  stored: { id: 'number' },
  /** Multi-primary. Every write after `from` and up to `to`, causes first. `hasMore`: the receiver is to ask for the rest. */
  writes: { items: 'items', from: 'stamps', to: 'stamps', hasMore: 'flag' },
  /** Asks for the writes after the asker's `known`. */
  askWrites: {},
  /** The sender's log does not reach back so far. */
  truncated: {},
} as const

interface Field<Value> {
  write(writer: BinaryWriter, value: Value): void
  read(reader: BinaryReader): Value
}

type Bodies = typeof bodies
type ValueOf<Kind> = Kind extends keyof typeof fields ? ReturnType<(typeof fields)[Kind]['read']> : never

export type Body<Type extends keyof Bodies = keyof Bodies> = Type extends unknown
  ? { readonly type: Type } & { readonly [Name in keyof Bodies[Type]]: ValueOf<Bodies[Type][Name]> }
  : never

export interface Letter {
  readonly view: View
  /** The writes that the sender has on its disk, without a gap. */
  readonly known: Stamps
  readonly body: Body
}

const types = Object.keys(bodies) as (keyof Bodies)[]
const layouts = types.map((type) =>
  Object.entries<keyof typeof fields>(bodies[type]).map(
    ([name, kind]) => [name, fields[kind] as Field<unknown>] as const,
  ),
)

export function encodeLetter({ view, known, body }: Letter): Uint8Array {
  const writer = new BinaryWriter()
  const type = types.indexOf(body.type)
  writer.byte(type)
  writeView(writer, view)
  writeStamps(writer, known)
  for (const [name, { write }] of layouts[type] ?? []) write(writer, (body as Record<string, unknown>)[name])
  return writer.finish()
}

/** Throws `corrupt`. */
export function decodeLetter(bytes: Uint8Array): Letter {
  const reader = new BinaryReader(bytes, 'a message between copies')
  const type = reader.byte()
  const layout = layouts[type]
  if (layout === undefined) throw reader.corrupt('is of an unknown type')
  const view = readView(reader)
  const known = readStamps(reader)
  const body: Record<string, unknown> = { type: types[type] }
  for (const [name, { read }] of layout) body[name] = read(reader)
  reader.end()
  return { view, known, body: body as Body }
}

function field<Value>(write: Field<Value>['write'], read: Field<Value>['read']): Field<Value> {
  return { write, read }
}
