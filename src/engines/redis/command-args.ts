// Encodes the store's commands as arguments of the Lua scripts (`scripts/writing.ts`), and decodes their replies.
import type { ByteString } from '../../core/base/bytes.ts'
import type { Compare, KeyRange, Operation, OperationReply, TxnReply } from '../../core/contracts/store.ts'
import type { TxnMutation } from '../../core/model/txn.ts'
import type { ServerMutation } from '../polling/server.ts'
import { keyValueOf, type RawKeyValue } from './key-values.ts'
import type { RedisArgument } from './library.ts'

/** Returns a flat list of arguments, with numbers as decimal text. It shares no buffer with the caller. */
export function commandArgs(mutation: ServerMutation): RedisArgument[] {
  switch (mutation.type) {
    case 'grantLease':
      return ['G', String(mutation.ttlMs)]
    case 'revokeLease':
      return ['R', String(mutation.lease)]
    case 'txn':
      return ['T', ...txnArgs(mutation)]
  }
}

export function txnArgs({ compare, then, else: otherwise }: TxnMutation): RedisArgument[] {
  const args: RedisArgument[] = [String(compare.length)]
  for (const each of compare) args.push(...compareArgs(each))
  for (const branch of [then, otherwise]) {
    args.push(String(branch.length))
    for (const operation of branch) args.push(...operationArgs(operation))
  }
  return args
}

function compareArgs(compare: Compare): RedisArgument[] {
  const value = compare.target === 'value' ? Buffer.from(compare.value) : String(compare.value)
  return [compare.target, bufferOf(compare.key), compare.op, value]
}

function operationArgs(operation: Operation): RedisArgument[] {
  if (operation.op === 'put') {
    const lease = operation.lease === 'keep' ? -1 : (operation.lease ?? 0)
    const { key, value, previous } = operation
    return ['p', bufferOf(key), Buffer.from(value), String(lease), flag(previous)]
  }
  const bounds = boundArgs(operation)
  if (operation.op === 'delete') return ['d', ...bounds, flag(operation.previous)]
  return [
    'r',
    ...bounds,
    operation.revision === undefined ? '' : String(operation.revision),
    String(operation.limit ?? 0),
    flag(operation.order === 'descending'),
    flag(operation.keysOnly),
    flag(operation.countOnly),
    flag(operation.skipCount),
  ]
}

/** The range's two bounds, as `ZRANGEBYLEX` takes them: `[` includes a key, `(` excludes it, and `+` is no end. */
export function boundArgs({ key, end }: KeyRange): [low: RedisArgument, high: RedisArgument] {
  if (end === null) return [argumentOf(`[${key}`), '+']
  return [argumentOf(`[${key}`), end === undefined ? argumentOf(`[${key}`) : argumentOf(`(${end}`)]
}

/** Uses a string if possible, because `ioredis` sends a command without buffers faster. */
function argumentOf(bytes: ByteString): RedisArgument {
  return /^[ -~]*$/.test(bytes) ? bytes : bufferOf(bytes)
}

export function bufferOf(bytes: ByteString): Buffer {
  return Buffer.from(bytes, 'latin1')
}

export function flag(value: boolean | undefined): string {
  return value === true ? '1' : '0'
}

export function bytesOf(args: readonly RedisArgument[]): number {
  let bytes = 0
  for (const each of args) bytes += each.length + 8
  return bytes
}

/** `[revision, succeeded, replies]` */
export type RawTxnReply = readonly [number, number, readonly RawOperationReply[]]

/** `[count, more, kvs]` of a range, `[kv?]` of a put, `[deleted, kvs?]` of a delete. */
type RawOperationReply = readonly unknown[]

/** Decodes the reply to the request `txn`. */
export function txnReplyOf([revision, held, replies]: RawTxnReply, txn: TxnMutation): TxnReply {
  const succeeded = held === 1
  const operations = succeeded ? txn.then : txn.else
  return {
    revision,
    succeeded,
    replies: replies.map((reply, i) => operationReplyOf(reply, (operations[i] as Operation).op)),
  }
}

function operationReplyOf(reply: RawOperationReply, op: Operation['op']): OperationReply {
  if (op === 'range') {
    const [count, more, kvs] = reply as [number, number, RawKeyValue[]]
    return { op, kvs: kvs.map(keyValueOf), count, more: more === 1 }
  }
  if (op === 'put') {
    const [previous] = reply as [RawKeyValue?]
    return previous === undefined ? { op } : { op, previous: keyValueOf(previous) }
  }
  const [deleted, previous] = reply as [number, RawKeyValue[]?]
  return previous === undefined ? { op, deleted } : { op, deleted, previous: previous.map(keyValueOf) }
}
