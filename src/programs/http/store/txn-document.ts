import { z } from 'zod'
import { byteStringFromText, bytesFromText } from '../../../core/base/bytes.ts'
import type { Described } from '../../../core/block/operation.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import {
  type Compare,
  type KeyRange,
  type Operation,
  storeLimits,
  type TxnReply,
  type TxnRequest,
} from '../../../core/contracts/store.ts'
import { checkedDocument } from '../../../core/block/checked-document.ts'
import type { txn } from '../answers.ts'
import { prefixKeyRange } from './key-range.ts'
import { keyValueView } from './key-value-view.ts'
import { optional } from '../../../core/block/operation-fields.ts'

const key = z.string().describe('the key, as UTF-8 text')
const text = optional.string('the value as text')
const base64 = z.base64().optional().describe('the value in base64, instead of `value`')
const whole = z.number().int().min(0)
const compareOp = z.enum(['=', '!=', '<', '>'])

const compare = z.discriminatedUnion('target', [
  z.strictObject({ target: z.literal('value'), key, op: compareOp, value: text, valueBase64: base64 }),
  z.strictObject({
    target: z.enum(['version', 'createRevision', 'modRevision', 'lease']),
    key,
    op: compareOp,
    value: whole,
  }),
])

const rangeFields = {
  key: key.optional(),
  end: optional.string('exclusive end of the range that starts at `key`'),
  prefix: optional.string('selects all keys with this prefix, instead of `key`'),
}

const operation = z.discriminatedUnion('op', [
  z.strictObject({
    op: z.literal('put'),
    key,
    value: text,
    valueBase64: base64,
    lease: z.union([whole, z.literal('keep')]).optional(),
    previous: z.boolean().optional(),
  }),
  z.strictObject({ op: z.literal('delete'), ...rangeFields, previous: z.boolean().optional() }),
  z.strictObject({
    op: z.literal('get'),
    ...rangeFields,
    limit: whole.optional(),
    keysOnly: z.boolean().optional(),
    countOnly: z.boolean().optional(),
    skipCount: z.boolean().optional(),
    revision: whole.min(1).optional(),
  }),
])

const { txnOperationsMax } = storeLimits

/** A transaction as a JSON document, for `POST /api/v1/txn` and `althing txn`. */
export const txnDocument = z
  .strictObject({
    compare: z
      .array(compare)
      .max(txnOperationsMax)
      .optional()
      .describe('conditions that must all hold for the `then` operations to run'),
    then: z.array(operation).max(txnOperationsMax).optional(),
    else: z.array(operation).max(txnOperationsMax).optional(),
  })
  .meta({ id: 'Transaction' })

export type TxnDocument = z.output<typeof txnDocument>

/** Validates a document. Throws `invalid-argument` or `too-large`, and names the first wrong fields. */
export function txnDocumentFrom(value: unknown): TxnDocument {
  return checkedDocument('document', txnDocument, value)
}

/** Converts a document to a store's request. Throws `invalid-argument`, and names the field. */
export function txnRequestFrom(document: TxnDocument): TxnRequest {
  return {
    compare: (document.compare ?? []).map((each, i) => compareFrom(each, `compare[${i}]`)),
    then: (document.then ?? []).map((each, i) => operationFrom(each, `then[${i}]`)),
    else: (document.else ?? []).map((each, i) => operationFrom(each, `else[${i}]`)),
  }
}

function compareFrom(each: z.output<typeof compare>, field: string): Compare {
  const bytes = byteStringFromText(each.key)
  if (each.target !== 'value') return { target: each.target, key: bytes, op: each.op, value: each.value }
  return { target: 'value', key: bytes, op: each.op, value: valueFrom(each, field) }
}

function operationFrom(each: z.output<typeof operation>, field: string): Operation {
  if (each.op === 'put') {
    const { lease, previous } = each
    return { op: 'put', key: byteStringFromText(each.key), value: valueFrom(each, field), lease, previous }
  }
  const { op, key: _, end: __, prefix: ___, ...rest } = each
  const options = Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== undefined))
  return { ...options, op: op === 'get' ? 'range' : 'delete', ...rangeFrom(each, field) } as Operation
}

function rangeFrom(each: { key?: string; end?: string; prefix?: string }, field: string): KeyRange {
  if ((each.key === undefined) === (each.prefix === undefined))
    throw invalidArgument(field, each, "an object with exactly one of 'key' and 'prefix'")
  if (each.prefix !== undefined) {
    if (each.end !== undefined) throw invalidArgument(field, each, "an object that has 'end' only with 'key'")
    return prefixKeyRange(each.prefix)
  }
  const start = byteStringFromText(each.key as string)
  return each.end === undefined ? { key: start } : { key: start, end: byteStringFromText(each.end) }
}

function valueFrom(each: { value?: string; valueBase64?: string }, field: string): Uint8Array {
  if ((each.value === undefined) === (each.valueBase64 === undefined))
    throw invalidArgument(field, each, "an object with exactly one of 'value' and 'valueBase64'")
  return each.value === undefined ? Buffer.from(each.valueBase64 ?? '', 'base64') : bytesFromText(each.value)
}

/** A transaction's result as JSON. The replies follow the order of the operations in the branch that ran. */
export type TxnView = Described<typeof txn>

export function txnView(reply: TxnReply): TxnView {
  const { succeeded, revision } = reply
  return { succeeded, revision, replies: reply.replies.map(replyView) }
}

function replyView(reply: TxnReply['replies'][number]): TxnView['replies'][number] {
  switch (reply.op) {
    case 'put':
      return { op: 'put', previous: reply.previous === undefined ? undefined : keyValueView(reply.previous) }
    case 'delete': {
      const previous = reply.previous?.map((kv) => keyValueView(kv))
      return { op: 'delete', deleted: reply.deleted, previous }
    }
    case 'range':
      return {
        op: 'get',
        items: reply.kvs.map((kv) => keyValueView(kv)),
        count: reply.count,
        more: reply.more,
      }
  }
}
