// Encodes a client's call to a convergent shard, whose replicas all accept writes, and its answer. A write is named
// by its `writer`, a replica, and its `stamp`, a timestamp. The decoders throw `corrupt`.
import { noSession } from '../../../cluster/store/command-store.ts'
import * as form from '../../../core/contracts/binary-format.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { ShardSettings } from '../../../core/contracts/shards.ts'
import type { Operation, ReplicaOptions } from '../../../core/contracts/store.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { decodeCommand, encodeMutation } from '../../../core/model/codec.ts'
import { maxCauses, maxWriters } from '../../../protocols/convergent/causes.ts'
import { causes, stamps } from '../../../protocols/convergent/entry-codec.ts'
import { txnOf } from '../model/shard-requests.ts'

export interface Quorum {
  readonly n: number
  readonly r: number
  readonly w: number
}

/** The most versions that a write can replace. No key can have this many siblings. */
export const maxReplaced = 1_024

const { byteString, flag, list, optional, record, uint } = form
const writeId = { writer: uint, stamp: uint }

const oneOperation: form.Format<Operation> = {
  write: (writer, operation) => writer.bytes(encodeMutation(txnOf(operation), noSession)),
  read(reader) {
    const txn = decodeCommand(reader.bytes())
    const isOne = txn.type === 'txn' && txn.compare.length + txn.else.length === 0 && txn.then.length === 1
    if (!isOne) throw reader.corrupt('does not contain exactly one operation')
    return txn.then[0] as Operation
  },
}

const callFormat = record({
  operation: oneOperation,
  quorum: record({ n: uint, r: uint, w: uint }),
  /** The writes to this shard that the session has seen. */
  floor: form.checked(stamps, ({ size }) => size <= maxWriters, 'names too many writes'),
  /** The writes, to any shard, that a write causally follows. */
  after: form.checked(causes, ({ length }) => length <= maxCauses, 'names too many writes'),
  // On the wire, 0 means no bound, so a bound is sent plus one.
  maxStalenessMs: form.mapped(
    uint,
    (bound) => (bound === 0 ? undefined : bound - 1),
    (ms) => (ms === undefined ? 0 : Math.floor(ms) + 1),
  ),
  replaces: optional(list(record(writeId), maxReplaced)),
  /** Whether a read of one key returns all its versions, including deletes. */
  wantsSiblings: flag,
})
export type ConvergentCall = form.ValueOf<typeof callFormat>

const answerFormat = record({
  found: list(record({ key: byteString, ...writeId, value: optional(form.ownBytes) })),
  /** For a read, the number of keys in the range. For a write, the number that it replaced or deleted. */
  count: uint,
  more: flag,
  /** The key from which a range delete continues. */
  next: optional(byteString),
  stamp: uint,
  // The session adds `floor` and `after` to the writes that it has seen, and drops the writers in `forget`.
  floor: stamps,
  forget: list(uint),
  after: causes,
})
export type ConvergentAnswer = form.ValueOf<typeof answerFormat>

/** Validates a call's quorum, and fills in the store's defaults, capped at `n`. */
export function quorumOf(settings: ShardSettings, given: ReplicaOptions['quorum'] = {}): Quorum {
  if (typeof given !== 'object' || given === null) throw invalidArgument('quorum', given, 'an object')
  const unknown = Object.keys(given).find((name) => !['n', 'r', 'w'].includes(name))
  if (unknown !== undefined) throw invalidArgument(`quorum.${unknown}`, unknown, 'n, r or w')
  const replicaCount = (name: keyof Quorum, otherwise: number, max: number): number =>
    wholeNumber(`quorum.${name}`, given[name] ?? Math.min(otherwise, max), 1, max)
  const n = replicaCount('n', settings.replicas, settings.replicas)
  const max = settings.replication === 'quorum' ? n : 1
  return { n, r: replicaCount('r', settings.r ?? 1, max), w: replicaCount('w', settings.w ?? 1, max) }
}

export function encodeCall(call: ConvergentCall): Uint8Array {
  return form.encode(callFormat, call)
}

export function decodeCall(bytes: Uint8Array): ConvergentCall {
  return form.decode(callFormat, bytes, 'a call to a shard')
}

export function encodeAnswer(answer: ConvergentAnswer): Uint8Array {
  return form.encode(answerFormat, answer)
}

export function decodeAnswer(bytes: Uint8Array): ConvergentAnswer {
  return form.decode(answerFormat, bytes, 'the answer of a shard')
}
