import { Packr } from 'msgpackr'
import { BTree } from '../../../core/base/btree.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { decodeCommand, encodeMutation } from '../../../core/model/codec.ts'
import { keyValueBytes } from '../../../core/model/key-space.ts'
import type { Session } from '../../../core/model/sessions.ts'
import {
  decodeKeyValue,
  decodeStoreReply,
  encodeKeyValue,
  encodeStoreReply,
} from '../../../core/model/wire.ts'
import type { TransferState } from './handover.ts'
import type { Decision, PreparedTxn } from './prepared-txns.ts'
import { type Ownership, ShardKeys } from './shard-keys.ts'
import { ShardModel } from './shard-model.ts'
import type { StampedTxn } from './shard-requests.ts'

/** A snapshot is a row of MessagePack values, each behind its length in four bytes: the head, each session, and the keys in lists. */
const format = 1
const chunkBytes = 128 * 1024

/** For the log too. What it reads holds on to no larger buffer. */
export const shardPackr = new Packr({ useRecords: false, int64AsType: 'number', copyBuffers: true })

interface Head {
  readonly format: number
  readonly clock: number
  readonly ownership: Ownership
  readonly transfer: TransferState
  readonly prepared: readonly (Omit<PreparedTxn, 'txn'> & { readonly txn: Uint8Array })[]
  readonly decisions: readonly Decision[]
  readonly nextSession: number
  readonly uses: number
  readonly sessions: number
  readonly keys: number
}

type StoredSession = Omit<Session, 'replies'> & { readonly replies: readonly [number, unknown][] }

/** Of the state as it is now; the model may go on while the chunks are read. */
export function shardSnapshot(model: ShardModel): Iterable<Uint8Array> {
  const { sessions, nextSession, uses } = model.sessions.freeze()
  const tree = model.keys.tree.clone()
  const head: Head = {
    format,
    clock: model.clock,
    ownership: model.keys.ownership,
    transfer: model.transfer,
    prepared: model.prepared.all.map((each) => ({ ...each, txn: encodeMutation(each.txn, each.txn) })),
    decisions: [...model.decisions.values()],
    nextSession,
    uses,
    sessions: sessions.size,
    keys: tree.size,
  }
  return chunksOf(head, sessions.values(), tree.values())
}

/** In steps of a few milliseconds. Throws `corrupt`. */
export function* restoreShard(chunks: Iterable<Uint8Array>): Generator<void, ShardModel, undefined> {
  const values = valuesIn(Buffer.concat([...chunks]))
  const head = values.next().value as Head | undefined
  if (head?.format !== format) throw corrupt(`has format ${head?.format}, but this program reads ${format}`)
  const sessions = new BTree<number, Session>()
  for (let i = 0; i < head.sessions; i++) {
    const stored = values.next().value as StoredSession | undefined
    if (stored === undefined) throw corrupt('ends among its sessions')
    const replies = new Map(stored.replies.map(([sequence, reply]) => [sequence, decodeStoreReply(reply)]))
    sessions.set(stored.id, { ...stored, replies })
  }
  const model = new ShardModel({ sessions, nextSession: head.nextSession, uses: head.uses })
  model.clock = head.clock
  model.transfer = head.transfer
  model.keys = new ShardKeys(head.ownership, head.clock)
  for (const each of head.prepared)
    model.prepared.add({ ...each, txn: decodeCommand(each.txn) as StampedTxn })
  for (const decision of head.decisions) model.decisions.set(decision.id, decision)
  for (const list of values) {
    for (const kv of list as unknown[]) model.keys.place(decodeKeyValue(kv))
    yield
  }
  if (model.keys.tree.size !== head.keys) throw corrupt(`has ${model.keys.tree.size} of ${head.keys} keys`)
  return model
}

function* chunksOf(head: Head, sessions: Iterable<Session>, kvs: Iterable<KeyValue>): Generator<Uint8Array> {
  yield framed(head)
  for (const session of sessions) {
    const replies = [...session.replies].map(([sequence, reply]) => [sequence, encodeStoreReply(reply)])
    yield framed({ ...session, replies })
  }
  let list: unknown[] = []
  let bytes = 0
  for (const kv of kvs) {
    list.push(encodeKeyValue(kv))
    bytes += keyValueBytes(kv)
    if (bytes < chunkBytes) continue
    yield framed(list)
    list = []
    bytes = 0
  }
  yield framed(list)
}

function framed(value: unknown): Uint8Array {
  const frame = Buffer.concat([Buffer.alloc(4), shardPackr.pack(value)])
  frame.writeUInt32LE(frame.byteLength - 4)
  return frame
}

function* valuesIn(bytes: Buffer): Generator<unknown, undefined, undefined> {
  for (let at = 0; at < bytes.byteLength; ) {
    const end = at + 4 > bytes.byteLength ? Number.POSITIVE_INFINITY : at + 4 + bytes.readUInt32LE(at)
    if (end > bytes.byteLength) throw corrupt(`is cut off at byte ${at}`)
    yield shardPackr.unpack(bytes.subarray(at + 4, end))
    at = end
  }
}

function corrupt(problem: string): AlthingError {
  return new AlthingError('corrupt', `the snapshot of a shard ${problem}`)
}
