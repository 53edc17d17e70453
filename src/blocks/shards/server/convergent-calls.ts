/** What a client asks of a convergent shard, and its answer, as bytes. Decoders throw `corrupt`. */
import * as form from '../../../core/contracts/binary-format.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { ShardSettings } from '../../../core/contracts/shards.ts'
import type { Operation, ReplicaOptions } from '../../../core/contracts/store.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { decodeCommand, encodeMutation } from '../../../core/model/codec.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'
import { maxCauses, maxWriters } from '../../../protocols/convergent/causes.ts'
import { causes, stamps } from '../../../protocols/convergent/entry-codec.ts'

export interface Quorum {
  readonly n: number
  readonly r: number
  readonly w: number
}

/** More siblings than any key can have. */
export const maxReplaced = 1_024

const noSession = { session: 0, sequence: 0, acknowledged: 0 }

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
  /** Of the session, for this shard. */
  floor: form.checked(stamps, ({ size }) => size <= maxWriters, 'names too many writes'),
  after: form.checked(causes, ({ length }) => length <= maxCauses, 'names too many writes'),
  maxStalenessMs: form.mapped(
    uint,
    (bound) => (bound === 0 ? undefined : bound - 1),
    (ms) => (ms === undefined ? 0 : Math.floor(ms) + 1),
  ),
  replaces: optional(list(record(writeId), maxReplaced)),
  /** A read of one key answers with all its versions, deletes too. */
  wantsSiblings: flag,
})
export type ConvergentCall = form.ValueOf<typeof callFormat>

const answerFormat = record({
  found: list(record({ key: byteString, ...writeId, value: optional(form.ownBytes) })),
  /** A read: keys in the range. A write: keys that it replaced or deleted. */
  count: uint,
  more: flag,
  /** The delete of a range is to go on from this key. */
  next: optional(byteString),
  stamp: uint,
  floor: stamps,
  forget: list(uint),
  after: causes,
})
export type ConvergentAnswer = form.ValueOf<typeof answerFormat>
export function txnOf(operation: Operation): TxnMutation {
  return { type: 'txn', compare: [], then: [operation], else: [] }
}

/** With the store's defaults, none of them over `n`. Throws `invalid-argument`. */
export function quorumOf(settings: ShardSettings, given: ReplicaOptions['quorum'] = {}): Quorum {
  if (typeof given !== 'object' || given === null) throw invalidArgument('quorum', given, 'an object')
  const unknown = Object.keys(given).find((name) => !['n', 'r', 'w'].includes(name))
  if (unknown !== undefined) throw invalidArgument(`quorum.${unknown}`, unknown, 'n, r or w')
  const copies = (name: keyof Quorum, otherwise: number, max: number): number => {
    return wholeNumber(`quorum.${name}`, given[name] ?? Math.min(otherwise, max), 1, max)
  }
  const n = copies('n', settings.replicas, settings.replicas)
  const max = settings.replication === 'quorum' ? n : 1
  return { n, r: copies('r', settings.r ?? 1, max), w: copies('w', settings.w ?? 1, max) }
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
