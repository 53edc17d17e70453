/** What a client asks of a convergent shard, and its answer, as bytes. Decoders throw `corrupt`. */
import type { ByteString } from '../../../core/base/bytes.ts'
import {
  BinaryReader,
  BinaryWriter,
  readFlag,
  readList,
  writeFlag,
  writeList,
} from '../../../core/contracts/binary.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { ShardSettings } from '../../../core/contracts/shards.ts'
import type { Operation, ReplicaOptions } from '../../../core/contracts/store.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { decodeCommand, encodeMutation } from '../../../core/model/codec.ts'
import type { TxnMutation } from '../../../core/model/txn.ts'
import { type Causes, causesMax, writersMax } from '../../../protocols/convergent/causes.ts'
import type { WriteId } from '../../../protocols/convergent/entry.ts'
import {
  readCauses,
  readStamps,
  writeCauses,
  writeStamps,
} from '../../../protocols/convergent/entry-codec.ts'
import type { Stamps } from '../../../protocols/convergent/stamps.ts'

export interface Quorum {
  readonly n: number
  readonly r: number
  readonly w: number
}

export interface ConvergentCall {
  readonly operation: Operation
  readonly quorum: Quorum
  /** Of the session, for this shard. */
  readonly floor: Stamps
  readonly after: Causes
  readonly maxStalenessMs: number | undefined
  readonly replaces: readonly WriteId[] | undefined
  /** A read of one key answers with all its versions, deletes too. */
  readonly wantsSiblings: boolean
}

export interface FoundVersion extends WriteId {
  readonly key: ByteString
  readonly value: Uint8Array | undefined
}

export interface ConvergentAnswer {
  readonly found: readonly FoundVersion[]
  /** A read: keys in the range. A write: keys that it replaced or deleted. */
  readonly count: number
  readonly more: boolean
  /** The delete of a range is to go on from this key. */
  readonly next: ByteString | undefined
  readonly stamp: number
  readonly floor: Stamps
  readonly forget: readonly number[]
  readonly after: Causes
}

/** More siblings than any key can have. */
export const replacedMax = 1_024

const noSession = { session: 0, sequence: 0, acknowledged: 0 }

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
  const { quorum, maxStalenessMs, replaces } = call
  const writer = new BinaryWriter()
  writer.bytes(encodeMutation(txnOf(call.operation), noSession))
  for (const copies of [quorum.n, quorum.r, quorum.w]) writer.uint(copies)
  writeStamps(writer, call.floor)
  writeCauses(writer, call.after)
  writer.uint(maxStalenessMs === undefined ? 0 : Math.floor(maxStalenessMs) + 1)
  writeFlag(writer, replaces !== undefined)
  if (replaces !== undefined) writeList(writer, replaces, writeId)
  writeFlag(writer, call.wantsSiblings)
  return writer.finish()
}

export function decodeCall(bytes: Uint8Array): ConvergentCall {
  const reader = new BinaryReader(bytes, 'a call to a shard')
  const txn = decodeCommand(reader.bytes())
  const isOne = txn.type === 'txn' && txn.compare.length + txn.else.length === 0 && txn.then.length === 1
  if (!isOne) throw reader.corrupt('is not one operation')
  const quorum = { n: reader.uint(), r: reader.uint(), w: reader.uint() }
  const floor = readStamps(reader)
  const after = readCauses(reader)
  const bound = reader.uint()
  const replaces = readFlag(reader) ? readList(reader, readId) : undefined
  const wantsSiblings = readFlag(reader)
  reader.end()
  if (floor.size > writersMax || after.length > causesMax || (replaces?.length ?? 0) > replacedMax)
    throw reader.corrupt('names too many writes')
  const maxStalenessMs = bound === 0 ? undefined : bound - 1
  return {
    operation: txn.then[0] as Operation,
    quorum,
    floor,
    after,
    maxStalenessMs,
    replaces,
    wantsSiblings,
  }
}

export function encodeAnswer(answer: ConvergentAnswer): Uint8Array {
  const writer = new BinaryWriter()
  writeList(writer, answer.found, (_, version) => {
    writer.byteString(version.key)
    writeId(writer, version)
    writeFlag(writer, version.value !== undefined)
    if (version.value !== undefined) writer.bytes(version.value)
  })
  writer.uint(answer.count)
  writeFlag(writer, answer.more)
  writeFlag(writer, answer.next !== undefined)
  if (answer.next !== undefined) writer.byteString(answer.next)
  writer.uint(answer.stamp)
  writeStamps(writer, answer.floor)
  writeList(writer, answer.forget, (_, id) => writer.uint(id))
  writeCauses(writer, answer.after)
  return writer.finish()
}

export function decodeAnswer(bytes: Uint8Array): ConvergentAnswer {
  const reader = new BinaryReader(bytes, 'the answer of a shard')
  const answer = {
    found: readList(reader, () => ({
      key: reader.byteString(),
      ...readId(reader),
      value: readFlag(reader) ? reader.value() : undefined,
    })),
    count: reader.uint(),
    more: readFlag(reader),
    next: readFlag(reader) ? reader.byteString() : undefined,
    stamp: reader.uint(),
    floor: readStamps(reader),
    forget: readList(reader, () => reader.uint()),
    after: readCauses(reader),
  }
  reader.end()
  return answer
}

function writeId(writer: BinaryWriter, id: WriteId): void {
  writer.uint(id.writer)
  writer.uint(id.stamp)
}

function readId(reader: BinaryReader): WriteId {
  return { writer: reader.uint(), stamp: reader.uint() }
}
