// Short forms for the parts of transactions on records that are JSON.
import { type ByteString, textFromBytes } from '../base/bytes.ts'
import { parseExactJson } from '../base/exact-json.ts'
import { jsonBytes } from '../base/json-bytes.ts'
import { refusal } from '../contracts/errors.ts'
import type {
  CallOptions,
  Compare,
  KeyValue,
  LeaseId,
  Operation,
  Store,
  TxnReply,
} from '../contracts/store.ts'

export function putJson(key: ByteString, value: unknown, lease?: LeaseId): Operation {
  return { op: 'put', key, value: jsonBytes(value), lease }
}

export function deleteKey(key: ByteString): Operation {
  return { op: 'delete', key }
}

/** Requires that the key was last written at this revision, or with 0, that it does not exist. */
export function writtenAt(key: ByteString, revision: number): Compare {
  return { target: 'modRevision', key, op: '=', value: revision }
}

/** Requires that the key is still as a read found it: unchanged, or still absent. */
export function isAsRead(key: ByteString, found: Pick<KeyValue, 'modRevision'> | undefined): Compare {
  return writtenAt(key, found?.modRevision ?? 0)
}

export function isAbsent(key: ByteString): Compare {
  return writtenAt(key, 0)
}

export function isPresent(key: ByteString): Compare {
  return { target: 'version', key, op: '>', value: 0 }
}

/** The keys that one of a transaction's reads has found. A negative index counts from the end. */
export function kvsOf({ replies }: Pick<TxnReply, 'replies'>, index = 0): readonly KeyValue[] {
  const reply = replies.at(index)
  return reply?.op === 'range' ? reply.kvs : []
}

/** Whether a transaction's first operation was a delete that found a key. */
export function hasDeleted({ replies: [first] }: Pick<TxnReply, 'replies'>): boolean {
  return first?.op === 'delete' && first.deleted > 0
}

/** Parses a JSON record that Althing wrote, without validating it. */
export function recordIn<T>({ value }: Pick<KeyValue, 'value'>): T {
  return parseExactJson(textFromBytes(value)) as T
}

/** Reads several keys at one revision, in the given order. */
export async function readKeys(
  store: Pick<Store, 'txn'>,
  keys: readonly ByteString[],
  options?: CallOptions,
): Promise<readonly (KeyValue | undefined)[]> {
  const { replies } = await store.txn({ then: keys.map((key) => ({ op: 'range', key })) }, options)
  if (replies.some((reply) => reply.op === 'range' && reply.more))
    throw refusal(
      'too-large',
      `the values of ${keys.length} keys are too large for one reply; read fewer keys at a time`,
    )
  return replies.map((reply) => (reply.op === 'range' ? reply.kvs[0] : undefined))
}
