import { Packr } from 'msgpackr'
import { BTree } from '../../../core/base/btree.ts'
import { runToEnd } from '../../../core/base/run-to-end.ts'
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
import type { VersionMap } from '../../../core/model/version-map.ts'
import type { TransferState } from './handover.ts'
import type { Decision, PreparedTxn } from './prepared-txns.ts'
import type { Ownership, ShardKeys } from './shard-keys.ts'
import { ShardModel } from './shard-model.ts'
import type { StampedTxn } from './shard-requests.ts'
import { refuseNewerFormat } from '../../../core/contracts/newer-format.ts'

// A shard's snapshot is a sequence of MessagePack values, each after its 4-byte length: the head, each session, and
// then lists of keys.
const format = 1
const chunkBytes = 128 * 1024

/** Encodes snapshots and log entries. Decoded bytes are copies, so they do not keep a larger buffer alive. */
export const shardPackr = new Packr({ useRecords: false, int64AsType: 'number', copyBuffers: true })

/** A snapshot's first value. `sessions` and `keys` count what follows. `uses` orders the sessions for eviction. */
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

/** Serializes the current state. The model may change while the chunks are read. */
export function shardSnapshot(model: ShardModel, versions = model.keys.versions): Iterable<Uint8Array> {
  const { sessions, nextSession, uses } = model.sessions.freeze()
  const tree = versions.clone()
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

/** Restores a model in steps of a few milliseconds. Throws `corrupt`. */
export function* restoreShard(chunks: Iterable<Uint8Array>): Generator<void, ShardModel, undefined> {
  const reader = new ShardReader()
  for (const chunk of chunks) yield* reader.add(chunk)
  return reader.finish()
}

/** Reads a snapshot chunk by chunk. Throws `corrupt`. */
export class ShardReader {
  /** The keys read so far. */
  readonly keys = new ShardModel().keys
  readonly #sessions = new BTree<number, Session>()
  #head: Head | undefined
  #unread: Buffer = Buffer.alloc(0)
  #hasKeyList = false;

  /** Reads a chunk, in steps of a few milliseconds. */
  *add(chunk: Uint8Array): Generator<void, void, undefined> {
    let bytes = Buffer.concat([this.#unread, chunk])
    while (bytes.length >= 4 && bytes.length >= 4 + bytes.readUInt32LE()) {
      const end = 4 + bytes.readUInt32LE()
      this.#take(shardPackr.unpack(bytes.subarray(4, end)))
      bytes = bytes.subarray(end)
      if (this.#hasKeyList) yield
    }
    this.#unread = bytes
  }

  /** Returns the model. `storedKeys` supplies the keys of a snapshot that was written without them. */
  finish(storedKeys?: Pick<ShardKeys, 'versions' | 'sums' | 'leased'>): ShardModel {
    const { keys } = this
    const head = this.#head
    if (head === undefined || !this.#hasKeyList || this.#unread.length > 0) throw corrupt('is truncated')
    if (keys.versions.size !== head.keys) throw corrupt(`has ${keys.versions.size} of ${head.keys} keys`)
    const model = new ShardModel({ sessions: this.#sessions, nextSession: head.nextSession, uses: head.uses })
    model.clock = head.clock
    model.transfer = head.transfer
    model.keys = Object.assign(keys, storedKeys, { ownership: head.ownership })
    keys.history.forget(head.clock)
    for (const each of head.prepared)
      model.prepared.add({ ...each, txn: decodeCommand(each.txn) as StampedTxn })
    for (const decision of head.decisions) model.decisions.set(decision.id, decision)
    return model
  }

  /** Takes the next value: first the head, then as many sessions as it announces, then lists of keys. */
  #take(value: unknown): void {
    if (this.#head === undefined) {
      const head = value as Head | undefined
      refuseNewerFormat('the snapshot of a shard', head?.format, format)
      if (head?.format !== format)
        throw corrupt(`has format ${head?.format}, but this program reads ${format}`)
      this.#head = head
    } else if (this.#sessions.size < this.#head.sessions) {
      const stored = value as StoredSession
      const replies = new Map(stored.replies.map(([sequence, reply]) => [sequence, decodeStoreReply(reply)]))
      this.#sessions.set(stored.id, { ...stored, replies })
    } else {
      for (const kv of value as unknown[]) this.keys.place(decodeKeyValue(kv))
      this.#hasKeyList = true
    }
  }
}

export function snapshotWithoutKeys(model: ShardModel): Iterable<Uint8Array> {
  const none: VersionMap = new BTree<string, KeyValue>()
  return shardSnapshot(model, none)
}

/** Returns an independent model with the same state. The two share their key versions, which are immutable. */
export function forkShard(model: ShardModel): ShardModel {
  const { versions, sums, leased } = model.keys
  const reader = new ShardReader()
  for (const chunk of snapshotWithoutKeys(model)) runToEnd(reader.add(chunk))
  return reader.finish({ versions: versions.clone(), sums: sums.clone(), leased: leased.clone() })
}

function* chunksOf(head: Head, sessions: Iterable<Session>, kvs: Iterable<KeyValue>): Generator<Uint8Array> {
  yield framed(head)
  for (const session of sessions) {
    const replies = [...session.replies].map(([sequence, reply]) => [sequence, encodeStoreReply(reply)])
    yield framed({ ...session, replies })
  }
  for (const batch of batchesOf(kvs, chunkBytes)) yield framed(batch.map(encodeKeyValue))
}

/** Groups keys into batches that each end once they reach `minBytes`. The last batch may be empty. */
export function* batchesOf(kvs: Iterable<KeyValue>, minBytes: number): Generator<KeyValue[]> {
  let batch: KeyValue[] = []
  let bytes = 0
  for (const kv of kvs) {
    batch.push(kv)
    bytes += keyValueBytes(kv)
    if (bytes < minBytes) continue
    yield batch
    batch = []
    bytes = 0
  }
  yield batch
}

function framed(value: unknown): Uint8Array {
  const frame = Buffer.concat([Buffer.alloc(4), shardPackr.pack(value)])
  frame.writeUInt32LE(frame.byteLength - 4)
  return frame
}

function corrupt(problem: string): AlthingError {
  return new AlthingError('corrupt', `the snapshot of a shard ${problem}`)
}
