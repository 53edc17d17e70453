// Encodes the replies that client sessions keep for retries, as part of a snapshot.
import {
  type BinaryReader,
  type BinaryWriter,
  readFlag,
  readList,
  writeFlag,
  writeList,
} from '../contracts/binary.ts'
import { errorCodes, type ErrorJson } from '../contracts/errors.ts'
import type { KeyValue, OperationReply, TxnReply } from '../contracts/store.ts'
import { commandForms, readFields, typesByCode, writeFields } from './command-forms.ts'
import type { StoreReply } from './types.ts'

const errorCode = 0
const txnCode = 1
const formedTypes = typesByCode(1)

export function writeReply(writer: BinaryWriter, reply: StoreReply): void {
  if (!reply.ok) {
    writer.byte(errorCode)
    writer.text(JSON.stringify(reply.error))
  } else if (reply.type === 'txn') {
    writer.byte(txnCode)
    writeTxnReply(writer, reply.reply)
  } else {
    const { codes, reply: fields } = commandForms[reply.type]
    writer.byte(codes[1])
    writeFields(writer, fields, reply)
  }
}

/** Throws `corrupt`. */
export function readReply(reader: BinaryReader): StoreReply {
  const code = reader.byte()
  if (code === errorCode) return { ok: false, error: readError(reader) }
  if (code === txnCode) return { ok: true, type: 'txn', reply: readTxnReply(reader) }
  const type = formedTypes[code]
  if (type === undefined) throw reader.corrupt(`has a reply of an unknown type ${code}`)
  return { ok: true, type, ...readFields(reader, commandForms[type].reply) } as StoreReply
}

export function writeKeyValue(writer: BinaryWriter, kv: KeyValue): void {
  writer.byteString(kv.key)
  writeVersion(writer, kv)
}

/** Writes all of a key but its name. */
export function writeVersion(writer: BinaryWriter, kv: KeyValue): void {
  writer.bytes(kv.value)
  writer.uint(kv.createRevision)
  writer.uint(kv.modRevision)
  writer.uint(kv.version)
  writer.uint(kv.lease)
}

export function readKeyValue(reader: BinaryReader): KeyValue {
  return readVersion(reader, reader.byteString())
}

export function readVersion(reader: BinaryReader, key: string): KeyValue {
  return {
    key,
    value: reader.value(),
    createRevision: reader.uint(),
    modRevision: reader.uint(),
    version: reader.uint(),
    lease: reader.uint(),
  }
}

function writeTxnReply(writer: BinaryWriter, reply: TxnReply): void {
  writer.uint(reply.revision)
  writeFlag(writer, reply.succeeded)
  writeList(writer, reply.replies, writeOperationReply)
}

function readTxnReply(reader: BinaryReader): TxnReply {
  return {
    revision: reader.uint(),
    succeeded: readFlag(reader),
    replies: readList(reader, readOperationReply),
  }
}

const operationReplies = { range: 0, put: 1, putWithPrevious: 2, delete: 3, deleteWithPrevious: 4 } as const

function writeOperationReply(writer: BinaryWriter, reply: OperationReply): void {
  switch (reply.op) {
    case 'range':
      writer.byte(operationReplies.range)
      writer.uint(reply.count)
      writeFlag(writer, reply.more)
      return writeList(writer, reply.kvs, writeKeyValue)
    case 'put':
      writer.byte(reply.previous === undefined ? operationReplies.put : operationReplies.putWithPrevious)
      return reply.previous === undefined ? undefined : writeKeyValue(writer, reply.previous)
    case 'delete':
      writer.byte(
        reply.previous === undefined ? operationReplies.delete : operationReplies.deleteWithPrevious,
      )
      writer.uint(reply.deleted)
      return reply.previous === undefined ? undefined : writeList(writer, reply.previous, writeKeyValue)
  }
}

function readOperationReply(reader: BinaryReader): OperationReply {
  const kind = reader.byte()
  switch (kind) {
    case operationReplies.range: {
      const count = reader.uint()
      const more = readFlag(reader)
      return { op: 'range', kvs: readKeyValues(reader), count, more }
    }
    case operationReplies.put:
      return { op: 'put' }
    case operationReplies.putWithPrevious:
      return { op: 'put', previous: readKeyValue(reader) }
    case operationReplies.delete:
      return { op: 'delete', deleted: reader.uint() }
    case operationReplies.deleteWithPrevious:
      return { op: 'delete', deleted: reader.uint(), previous: readKeyValues(reader) }
    default:
      throw reader.corrupt(`has a reply to an unknown operation ${kind}`)
  }
}

/** Each of the six fields of a key takes at least one byte. */
function readKeyValues(reader: BinaryReader): KeyValue[] {
  return readList(reader, readKeyValue, 6)
}

function readError(reader: BinaryReader): ErrorJson {
  const text = reader.text()
  let error: Partial<ErrorJson> | null
  try {
    error = JSON.parse(text)
  } catch {
    throw reader.corrupt('has an error that is not JSON')
  }
  if (!isErrorJson(error)) throw reader.corrupt('has an error without a known code')
  return error
}

export function isErrorJson(value: unknown): value is ErrorJson {
  if (typeof value !== 'object' || value === null) return false
  const { code, message, retryable, outcome, details } = value as Partial<Record<keyof ErrorJson, unknown>>
  return (
    typeof code === 'string' &&
    Object.hasOwn(errorCodes, code) &&
    typeof message === 'string' &&
    typeof retryable === 'boolean' &&
    (outcome === undefined || outcome === 'none' || outcome === 'unknown') &&
    (details === undefined || (typeof details === 'object' && details !== null))
  )
}
