import {
  BinaryReader,
  BinaryWriter,
  readList,
  readNumbers,
  type ValuesAre,
  writeList,
  writeNumbers,
} from '../contracts/binary.ts'
import type { Compare, KeyRange, LeaseId, Operation, RangeRequest } from '../contracts/store.ts'
import {
  commandForms,
  type FormedType,
  mutationForms,
  readFields,
  typesByCode,
  writeFields,
} from './command-forms.ts'
import type { SessionStamp, StoreCommand, StoreMutation } from './types.ts'
import { compareOps, compareTargets, validateCount } from './validate.ts'
import { type Numbering, wideLimits } from './wide-txn.ts'

/**
 * Encodes the store's commands for the replicated log, as `format (1 byte) | type (1 byte) | stamp | fields`. Only
 * mutations have a stamp: their session, sequence and acknowledged numbers.
 *
 * Later releases read the log, so any change needs a new format byte. A command uses the oldest format that has its
 * type, so that members of the previous release can read it. Format 2 adds types to format 1. Format 3 is in
 * `bulk-txn.ts`. Format 4 is a wide transaction: format 1, then its numberings. Format 5 is a `compact` with
 * `isSkip`.
 */
const formats = [1, 2]
const wideFormat = 4
export const skipFormat = 5
export const newestFormat = skipFormat

const txnCode = 2
const formedTypes = typesByCode(0)
const operationTypes = ['range', 'put', 'delete'] as const

/** The minimum size of a list entry. A count that the input cannot hold is refused before anything is allocated. */
const minCompareBytes = 4
const minOperationBytes = 3

const rangeFlags = { descending: 1, keysOnly: 2, countOnly: 4, limit: 8, revision: 16 } as const
const allRangeFlags = 31
const putFlags = { previous: 1, keepLease: 2 } as const

/** The command must be well formed ({@link validateMutation}). */
export function encodeCommand(command: StoreCommand): Uint8Array {
  if ('session' in command) return encodeMutation(command, command)
  const writer = beginCommand(command)
  writeFields(writer, commandForms[command.type].fields, command)
  return writer.finish()
}

/** Encodes a mutation with a stamp, without allocating the merged command. */
export function encodeMutation(mutation: StoreMutation, stamp: SessionStamp): Uint8Array {
  const writer = beginCommand(mutation)
  writer.uint(stamp.session)
  writer.uint(stamp.sequence)
  writer.uint(stamp.acknowledged)
  if (mutation.type === 'txn') writeTxn(writer, mutation)
  else writeFields(writer, commandForms[mutation.type].fields, mutation)
  return writer.finish()
}

function beginCommand(command: StoreCommand | StoreMutation): BinaryWriter {
  const writer = new BinaryWriter(bytesExpected(command))
  const { type } = command
  if (type === 'compact' && command.isSkip === true) writer.byte(skipFormat)
  else writer.byte(type === 'txn' && command.numberings !== undefined ? wideFormat : formatOf(type))
  writer.byte(type === 'txn' ? txnCode : commandForms[type].codes[0])
  return writer
}

/** Throws `corrupt` unless `bytes` are exactly one command. */
export function decodeCommand(bytes: Uint8Array, values: ValuesAre = 'copies'): StoreCommand {
  const reader = new BinaryReader(bytes, 'a store command', values)
  const format = reader.byte()
  const isSkip = format === skipFormat && bytes[1] === commandForms.compact.codes[0]
  if (!isSkip && !formats.includes(format))
    throw reader.corrupt(`has format ${format}, but this program reads ${formats.join(' and ')}`)
  const code = reader.byte()
  const type = code === txnCode ? 'txn' : formedTypes[code]
  if (type === undefined) throw reader.corrupt(`has an unknown type ${code}`)
  if (!isSkip && formatOf(type) !== format)
    throw reader.corrupt(
      `is damaged: its header declares format ${format}, but a ${type} command is never encoded in that format`,
    )
  const command = type === 'txn' ? readTxn(reader) : readFormed(reader, type)
  reader.end()
  return isSkip && command.type === 'compact' ? { ...command, isSkip } : command
}

/** Like {@link decodeCommand}, but also accepts wide transactions, which only a cluster's store takes. */
export function decodeClientCommand(bytes: Uint8Array, values: ValuesAre = 'copies'): StoreCommand {
  if (bytes[0] !== wideFormat) return decodeCommand(bytes, values)
  const reader = new BinaryReader(bytes, 'a wide transaction', values)
  reader.byte()
  if (reader.byte() !== txnCode) throw reader.corrupt('is not a transaction')
  const txn = readTxn(reader, wideLimits.txnOperationsMax)
  const numberings = readList(reader, readNumbering)
  reader.end()
  return { ...txn, numberings }
}

function formatOf(type: StoreCommand['type']): number {
  return type === 'txn' ? 1 : (commandForms[type].format ?? 1)
}

export function bytesExpected(command: StoreCommand | StoreMutation): number {
  if (command.type !== 'txn') return 64
  let bytes = 32
  for (const compare of command.compare) bytes += 16 + compare.key.length
  for (const operation of command.then) {
    bytes += 24 + operation.key.length + (operation.op === 'put' ? operation.value.byteLength : 0)
  }
  return bytes
}

function writeTxn(writer: BinaryWriter, txn: Extract<StoreMutation, { type: 'txn' }>): void {
  writeList(writer, txn.compare, writeCompare)
  writeList(writer, txn.then, writeOperation)
  writeList(writer, txn.else, writeOperation)
  if (txn.numberings === undefined) return
  writeList(writer, txn.numberings, (_, { put, from, compare, then }) => {
    writer.uint(put)
    writer.uint(from)
    writeNumbers(writer, compare)
    writeNumbers(writer, then)
  })
}

function readNumbering(reader: BinaryReader): Numbering {
  return { put: reader.uint(), from: reader.uint(), compare: readNumbers(reader), then: readNumbers(reader) }
}

/** Builds the command in one literal, without a spread, since nearly every command is a transaction. */
function readTxn(reader: BinaryReader, maxEntries?: number): Extract<StoreCommand, { type: 'txn' }> {
  const session = reader.uint()
  const sequence = reader.uint()
  const acknowledged = reader.uint()
  const compare = readEntries(reader, 'compare', minCompareBytes, readCompare, maxEntries)
  const then = readEntries(reader, 'then', minOperationBytes, readOperation, maxEntries)
  const otherwise = readEntries(reader, 'else', minOperationBytes, readOperation, maxEntries)
  return { session, sequence, acknowledged, type: 'txn', compare, then, else: otherwise }
}

const stampFields = { session: 'uint', sequence: 'uint', acknowledged: 'uint' } as const

function readFormed(reader: BinaryReader, type: FormedType): StoreCommand {
  const stamp = Object.hasOwn(mutationForms, type) ? readFields(reader, stampFields) : {}
  return { ...stamp, type, ...readFields(reader, commandForms[type].fields) } as StoreCommand
}

export function writeCompare(writer: BinaryWriter, compare: Compare): void {
  writer.byte(compareTargets.indexOf(compare.target))
  writer.byte(compareOps.indexOf(compare.op))
  writer.byteString(compare.key)
  if (compare.target === 'value') writer.bytes(compare.value)
  else writer.uint(compare.value)
}

export function readCompare(reader: BinaryReader): Compare {
  const target = readEnum(reader, compareTargets, 'comparison target')
  const op = readEnum(reader, compareOps, 'comparison')
  const key = reader.byteString()
  return target === 'value'
    ? { target, key, op, value: reader.value() }
    : { target, key, op, value: reader.uint() }
}

export function writeOperation(writer: BinaryWriter, operation: Operation): void {
  writer.byte(operationTypes.indexOf(operation.op))
  switch (operation.op) {
    case 'range':
      return writeRange(writer, operation)
    case 'put':
      writer.byteString(operation.key)
      writer.bytes(operation.value)
      writer.byte(
        (operation.previous === true ? putFlags.previous : 0) |
          (operation.lease === 'keep' ? putFlags.keepLease : 0),
      )
      return operation.lease === 'keep' ? undefined : writer.uint(operation.lease ?? 0)
    case 'delete':
      writeKeyRange(writer, operation)
      return writer.byte(operation.previous === true ? 1 : 0)
  }
}

export function readOperation(reader: BinaryReader): Operation {
  const op = readEnum(reader, operationTypes, 'operation')
  if (op === 'range') {
    const range = readRange(reader)
    // Most read one key. An object made by a spread is several times slower to make and to read.
    return isOneKey(range) ? { op, key: range.key } : { op, ...range }
  }
  if (op === 'put') return readPut(reader)
  const range = readKeyRange(reader)
  const wantsPrevious = readFlags(reader, 1) === 1
  if (wantsPrevious) return { op, ...range, previous: true }
  return range.end === undefined ? { op, key: range.key } : { op, ...range }
}

function isOneKey(range: RangeRequest): boolean {
  for (const field in range) if (field !== 'key') return false
  return true
}

function readPut(reader: BinaryReader): Operation {
  const key = reader.byteString()
  const value = reader.value()
  const bits = readFlags(reader, putFlags.previous | putFlags.keepLease)
  const lease: LeaseId | 'keep' = (bits & putFlags.keepLease) !== 0 ? 'keep' : reader.uint()
  const put: Operation = lease === 0 ? { op: 'put', key, value } : { op: 'put', key, value, lease }
  return (bits & putFlags.previous) === 0 ? put : { ...put, previous: true }
}

function writeRange(writer: BinaryWriter, request: RangeRequest): void {
  writeKeyRange(writer, request)
  writer.byte(
    (request.order === 'descending' ? rangeFlags.descending : 0) |
      (request.keysOnly === true ? rangeFlags.keysOnly : 0) |
      (request.countOnly === true ? rangeFlags.countOnly : 0) |
      (request.limit === undefined ? 0 : rangeFlags.limit) |
      (request.revision === undefined ? 0 : rangeFlags.revision),
  )
  if (request.limit !== undefined) writer.uint(request.limit)
  if (request.revision !== undefined) writer.uint(request.revision)
}

function readRange(reader: BinaryReader): RangeRequest {
  const range = readKeyRange(reader)
  const bits = readFlags(reader, allRangeFlags)
  if (bits === 0) return range
  return {
    ...range,
    ...((bits & rangeFlags.descending) !== 0 ? { order: 'descending' as const } : {}),
    ...((bits & rangeFlags.keysOnly) !== 0 ? { keysOnly: true } : {}),
    ...((bits & rangeFlags.countOnly) !== 0 ? { countOnly: true } : {}),
    ...((bits & rangeFlags.limit) !== 0 ? { limit: reader.uint() } : {}),
    ...((bits & rangeFlags.revision) !== 0 ? { revision: reader.uint() } : {}),
  }
}

/** The byte after the key is 0 for one key, 1 for an open end, or 2 if the end follows. */
function writeKeyRange(writer: BinaryWriter, range: KeyRange): void {
  writer.byteString(range.key)
  if (range.end === undefined) return writer.byte(0)
  writer.byte(range.end === null ? 1 : 2)
  if (typeof range.end === 'string') writer.byteString(range.end)
}

function readKeyRange(reader: BinaryReader): KeyRange {
  const key = reader.byteString()
  const kind = reader.byte()
  if (kind > 2) throw reader.corrupt(`has an unknown kind of range ${kind}`)
  if (kind === 0) return { key }
  return { key, end: kind === 1 ? null : reader.byteString() }
}

/** Reads a list of a transaction. It throws `too-large` from the count alone, like {@link validateMutation}. */
function readEntries<T>(
  reader: BinaryReader,
  field: string,
  bytesEach: number,
  read: (reader: BinaryReader) => T,
  maxEntries?: number,
): T[] {
  const count = reader.count(bytesEach)
  validateCount(field, count, maxEntries)
  const list: T[] = []
  for (let i = 0; i < count; i++) list.push(read(reader))
  return list
}

function readEnum<T>(reader: BinaryReader, members: readonly T[], what: string): T {
  const index = reader.byte()
  const found = members[index]
  if (found === undefined) throw reader.corrupt(`has an unknown ${what} ${index}`)
  return found
}

function readFlags(reader: BinaryReader, allowed: number): number {
  const bits = reader.byte()
  if ((bits & ~allowed) !== 0) throw reader.corrupt(`has unknown flags ${bits}`)
  return bits
}
