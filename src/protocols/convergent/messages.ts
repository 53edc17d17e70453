import * as form from '../../core/contracts/binary-format.ts'
import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { causes, itemList, stamps, viewFormat } from './entry-codec.ts'
import type { Stamps } from './stamps.ts'
import type { View } from './view.ts'

const { byteString, flag, record, uint } = form

/** Where a range ends, or a transfer goes on. `null`: nowhere. */
const bound = form.mapped(
  form.optional(byteString),
  (key) => key ?? null,
  (key) => key ?? undefined,
)
const hashes = form.list<bigint>({
  write: (writer, hash) => writer.bigUint(hash),
  read: (reader) => reader.bigUint(64),
})

/** The messages between copies, with their fields. The order of both is the format: add at the end. */
const bodies = {
  /** Each heartbeat. `echo` is the last `token` that the sender got from the receiver. `stage`: see `Moves`. */
  beat: record({ top: stamps, token: uint, echo: uint, stage: uint, mayLead: flag }),
  /** Asks for the entries of a range that the asker's `known` does not cover. */
  fetch: record({ id: uint, key: byteString, end: bound }),
  fetched: record({ id: uint, items: itemList, next: bound }),
  /** The first exchange of anti-entropy: the upper level of the hash tree. */
  askTops: record({ id: uint }),
  tops: record({ id: uint, hashes, isSealed: flag, ofDeletes: causes }),
  /** The second: the asker's leaves below the tops that differ (`tops`, a set of bits), answered by the entries of the leaves that differ, from `key` on. */
  askLeaves: record({ id: uint, tops: hashes, hashes, key: byteString }),
  leaves: record({ id: uint, items: itemList, next: bound }),
  /** Quorum. It holds every write that its sender took after the stamp `after`, up to `through`. An `id` over 0 asks for `stored`. */
  store: record({ id: uint, items: itemList, after: uint, through: uint }),
  stored: record({ id: uint }),
  /** Multi-primary. Every write after `from` and up to `to`, causes first. `hasMore`: the receiver is to ask for the rest. */
  writes: record({ items: itemList, from: stamps, to: stamps, hasMore: flag }),
  /** Asks for the writes after the asker's `known`. */
  askWrites: record({}),
  /** The sender's log does not reach back so far. */
  truncated: record({}),
}

type Bodies = typeof bodies

export type Body<Type extends keyof Bodies = keyof Bodies> = Type extends unknown
  ? { readonly type: Type } & form.ValueOf<Bodies[Type]>
  : never

export interface Letter {
  readonly view: View
  /** The writes that the sender has on its disk, without a gap. */
  readonly known: Stamps
  readonly body: Body
}

const head = record({
  type: form.oneOf(...(Object.keys(bodies) as (keyof Bodies)[])),
  view: viewFormat,
  known: stamps,
})

export function encodeLetter({ view, known, body }: Letter): Uint8Array {
  const writer = new BinaryWriter()
  const format: form.Format<unknown> = bodies[body.type]
  head.write(writer, { type: body.type, view, known })
  format.write(writer, body)
  return writer.finish()
}

/** Throws `corrupt`. */
export function decodeLetter(bytes: Uint8Array): Letter {
  const reader = new BinaryReader(bytes, 'a message between replicas')
  const { type, view, known } = head.read(reader)
  const body = Object.assign(bodies[type].read(reader), { type })
  reader.end()
  return { view, known, body: body as Body }
}
