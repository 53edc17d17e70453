import * as form from '../../core/contracts/binary-format.ts'
import { BinaryReader, BinaryWriter } from '../../core/contracts/binary.ts'
import { causes, itemList, stamps, viewFormat } from './entry-codec.ts'
import type { Stamps } from './stamps.ts'
import type { View } from './view.ts'

const { byteString, flag, record, uint } = form

/** The key at which a range ends or a transfer continues, or `null` for none. */
const bound = form.mapped(
  form.optional(byteString),
  (key) => key ?? null,
  (key) => key ?? undefined,
)
const hashes = form.list(form.bigUint(64))

/** The messages between leaderless replicas. The order of types and fields is the wire format: add at the end. */
const bodies = {
  /** A heartbeat. `echo` is the last `token` that the sender got from the receiver. For `stage`, see `Moves`. */
  beat: record({ top: stamps, token: uint, echo: uint, stage: uint, mayLead: flag }),
  /** Asks for the entries in a range that the sender's `known` does not cover. */
  fetch: record({ id: uint, key: byteString, end: bound }),
  fetched: record({ id: uint, items: itemList, next: bound }),
  /** The first exchange of anti-entropy: the upper level of the hash tree. */
  askTops: record({ id: uint }),
  tops: record({ id: uint, hashes, isSealed: flag, ofDeletes: causes }),
  /**
   * The second exchange: the sender's leaves below the differing `tops`, a bit set. The reply has the entries of the
   * differing leaves, from `key` on.
   */
  askLeaves: record({ id: uint, tops: hashes, hashes, key: byteString }),
  leaves: record({ id: uint, items: itemList, next: bound }),
  /** Quorum style: all writes that the sender accepted in (`after`, `through`]. An `id` above 0 asks for `stored`. */
  store: record({ id: uint, items: itemList, after: uint, through: uint }),
  stored: record({ id: uint }),
  /** Multi-primary style: all writes in (`from`, `to`], causes first. With `hasMore`, ask for the rest. */
  writes: record({ items: itemList, from: stamps, to: stamps, hasMore: flag }),
  /** Asks for the writes after the sender's `known`. */
  askWrites: record({}),
  /** Replies that the sender's log does not reach back that far. */
  truncated: record({}),
}

type Bodies = typeof bodies

export type Body<Type extends keyof Bodies = keyof Bodies> = Type extends unknown
  ? { readonly type: Type } & form.ValueOf<Bodies[Type]>
  : never

export interface Envelope {
  readonly view: View
  /** The sender has all writes up to these stamps on disk. */
  readonly known: Stamps
  readonly body: Body
}

const head = record({
  type: form.oneOf(...(Object.keys(bodies) as (keyof Bodies)[])),
  view: viewFormat,
  known: stamps,
})

export function encodeEnvelope({ view, known, body }: Envelope): Uint8Array {
  const writer = new BinaryWriter()
  const format: form.Format<unknown> = bodies[body.type]
  head.write(writer, { type: body.type, view, known })
  format.write(writer, body)
  return writer.finish()
}

/** Decodes a message with its envelope. Throws `corrupt`. */
export function decodeEnvelope(bytes: Uint8Array): Envelope {
  const reader = new BinaryReader(bytes, 'a message between replicas')
  const { type, view, known } = head.read(reader)
  const body = Object.assign(bodies[type].read(reader), { type })
  reader.end()
  return { view, known, body: body as Body }
}
