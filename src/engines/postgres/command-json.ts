// Encodes the store's commands as the JSON that the functions in `sql/` take, and decodes their replies.
import { asBuffer, type ByteString, byteStringFromBytes } from '../../core/base/bytes.ts'
import type { Compare, KeyValue, Operation, OperationReply, TxnReply } from '../../core/contracts/store.ts'
import type { TxnMutation } from '../../core/model/txn.ts'
import type { ServerMutation } from '../polling/server.ts'
import { boundsOf, bufferOf } from './key-bounds.ts'

/** An encoded command: JSON text, a simple put, or another transaction. It shares no buffer with the caller. */
export type Command = string | Put | TxnJson

export interface Put {
  readonly key: Buffer
  readonly value: Buffer
}

/** A transaction as `sql/applying.ts` takes it. Byte strings are hexadecimal text. */
export interface TxnJson {
  readonly compare: readonly CompareJson[]
  readonly then: readonly OperationJson[]
  readonly else: readonly OperationJson[]
}

export type CompareJson = readonly [target: string, key: string, op: string, value: string | number]

export interface OperationJson {
  readonly op: string
  readonly from: string
  readonly end: string
  readonly value?: string
  readonly lease?: number
  readonly [option: string]: unknown
}

export function commandOf(mutation: ServerMutation): Command {
  if (mutation.type !== 'txn') return JSON.stringify(mutation)
  const put = lonePut(mutation)
  return put === undefined ? txnJson(mutation) : { key: bufferOf(put.key), value: Buffer.from(put.value) }
}

export function isPut(command: Command): command is Put {
  return typeof command !== 'string' && 'key' in command
}

/** The command's approximate length in a statement. */
export function sizeOf(command: Command): number {
  if (typeof command === 'string') return command.length
  if (isPut(command)) return 2 * (command.key.length + command.value.length) + 128
  let size = 48
  for (const [, key, , value] of command.compare) size += key.length + String(value).length + 24
  for (const branch of [command.then, command.else])
    for (const { from, end, value = '' } of branch) size += from.length + end.length + value.length + 40
  return size
}

export function jsonOf(command: Command): string {
  if (typeof command === 'string') return command
  if (!isPut(command)) return JSON.stringify({ type: 'txn', ...command })
  const { key, value } = command
  const from = key.toString('hex')
  return `{"type":"txn","compare":[],"then":[{"op":"put","from":"${from}","value":"${value.toString('hex')}"}],"else":[]}`
}

/** Returns the put if it is the whole transaction, cannot be refused, and needs only a revision as its reply. */
function lonePut({ compare, then, else: otherwise }: TxnMutation): PutOperation | undefined {
  const [only] = then
  if (only?.op !== 'put' || then.length > 1 || compare.length > 0 || otherwise.length > 0) return undefined
  return (only.lease === undefined || only.lease === 0) && only.previous !== true ? only : undefined
}

type PutOperation = Extract<Operation, { op: 'put' }>

export function encodeTxn(txn: TxnMutation): string {
  return JSON.stringify(txnJson(txn))
}

export function txnJson(txn: TxnMutation): TxnJson {
  return {
    compare: txn.compare.map(compareJson),
    then: txn.then.map(operationJson),
    else: txn.else.map(operationJson),
  }
}

function compareJson(compare: Compare): CompareJson {
  const value = compare.target === 'value' ? hexOfBytes(compare.value) : compare.value
  return [compare.target, hexOf(compare.key), compare.op, value]
}

function operationJson(operation: Operation): OperationJson {
  if (operation.op === 'put') {
    const key = hexOf(operation.key)
    const lease = operation.lease === 'keep' ? -1 : operation.lease || undefined
    return {
      op: 'put',
      from: key,
      end: `${key}00`,
      value: hexOfBytes(operation.value),
      lease,
      previous: operation.previous === true || undefined,
    }
  }
  const { from, end } = boundsOf(operation)
  const range = { op: operation.op, from: hexOf(from), end: hexOf(end) }
  if (operation.op === 'range') {
    const { limit, revision } = operation
    return {
      ...range,
      at: revision,
      limit,
      ...(operation.order === 'descending' ? { descending: true } : {}),
      ...(operation.keysOnly === true ? { keysOnly: true } : {}),
      ...(operation.countOnly === true ? { countOnly: true } : {}),
      ...(operation.skipCount === true ? { skipCount: true } : {}),
    }
  }
  return operation.previous === true ? { ...range, previous: true } : range
}

/** `[key, value, createRevision, modRevision, version, lease]` */
type KeyValueJson = readonly [string, string, number, number, number, number]

export interface TxnReplyJson {
  readonly revision: number
  readonly succeeded: boolean
  readonly replies: readonly OperationReplyJson[]
}

interface OperationReplyJson {
  readonly kvs?: readonly KeyValueJson[]
  readonly count?: number
  readonly more?: boolean
  readonly deleted?: number
  readonly previous?: KeyValueJson | readonly KeyValueJson[]
}

/** Decodes the reply to the request `txn`. */
export function decodeTxnReply(reply: TxnReplyJson, txn: TxnMutation): TxnReply {
  const operations = reply.succeeded ? txn.then : txn.else
  return {
    revision: reply.revision,
    succeeded: reply.succeeded,
    replies: reply.replies.map((each, i) => operationReply(each, (operations[i] as Operation).op)),
  }
}

function operationReply(reply: OperationReplyJson, op: Operation['op']): OperationReply {
  const { kvs = [], count = 0, more = false, deleted = 0, previous } = reply
  if (op === 'range') return { op, kvs: kvs.map(keyValue), count, more }
  if (op === 'put')
    return previous === undefined ? { op } : { op, previous: keyValue(previous as KeyValueJson) }
  return previous === undefined
    ? { op, deleted }
    : { op, deleted, previous: (previous as readonly KeyValueJson[]).map(keyValue) }
}

function keyValue([key, value, createRevision, modRevision, version, lease]: KeyValueJson): KeyValue {
  return {
    key: byteStringFromBytes(Buffer.from(key, 'hex')),
    value: Buffer.from(value, 'hex'),
    createRevision,
    modRevision,
    version,
    lease,
  }
}

export function hexOf(bytes: ByteString): string {
  return Buffer.from(bytes, 'latin1').toString('hex')
}

function hexOfBytes(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('hex')
}
