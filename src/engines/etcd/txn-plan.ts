import { AlthingError } from '../../core/contracts/errors.ts'
import {
  type Compare,
  type Operation,
  type OperationReply,
  storeLimits,
  type TxnReply,
} from '../../core/contracts/store.ts'
import type { ReplyBudget } from '../../core/model/key-space.ts'
import { isReadOnly, type TxnMutation } from '../../core/model/txn.ts'
import { etcdRange, etcdRangeRequest, rangeReplyOf } from './key-ranges.ts'
import {
  compareResult,
  compareTarget,
  type EtcdCompare,
  type EtcdOperation,
  type EtcdOperationResponse,
  type EtcdTxnRequest,
  type EtcdTxnResponse,
} from './messages.ts'

/**
 * Translates a transaction for etcd, which differs in two ways:
 * - It refuses to keep the lease of a missing key. So such a put becomes a nested transaction that checks first.
 * - It answers bare comparisons from the member's own replica. An added read makes them go through the quorum.
 */
export function etcdTxnRequest(txn: TxnMutation, isSerializable: boolean): EtcdTxnRequest {
  const operations = (list: readonly Operation[]): readonly EtcdOperation[] =>
    list.map((operation) => etcdOperation(operation, isSerializable))
  return {
    compare: txn.compare.map(etcdCompare),
    success: needsQuorumRead(txn, isSerializable) ? [quorumRead(txn)] : operations(txn.then),
    failure: operations(txn.else),
  }
}

/** Translates etcd's answer. Throws `internal` if it does not match the transaction. */
export function txnReplyOf(txn: TxnMutation, response: EtcdTxnResponse): TxnReply {
  const { succeeded, responses } = response
  const branch = succeeded ? txn.then : txn.else
  const isPadded = succeeded && needsQuorumRead(txn, false) && responses.length === 1
  if (responses.length !== branch.length && !isPadded) throw unexpected(`${responses.length} answers`)
  const budget: ReplyBudget = { bytes: storeLimits.rangeReplyBytesMax }
  return {
    revision: revisionOf(response),
    succeeded,
    replies: branch.map((operation, i) => replyOf(operation, responses[i], budget)),
  }
}

export function revisionOf(response: { readonly header: { readonly revision: number } | undefined }): number {
  const revision = response.header?.revision ?? 0
  if (revision < 1 || !Number.isSafeInteger(revision)) throw unexpected(`revision ${revision}`)
  return revision
}

function needsQuorumRead(txn: TxnMutation, isSerializable: boolean): boolean {
  return !isSerializable && isReadOnly(txn) && txn.then.length === 0 && txn.else.length === 0
}

function quorumRead({ compare }: TxnMutation): EtcdOperation {
  return { range: { ...etcdRange({ key: compare[0]?.key ?? '' }), countOnly: true } }
}

function etcdCompare(compare: Compare): EtcdCompare {
  // etcd refuses an empty key. It becomes an empty range, which compares like a missing key.
  const { key, rangeEnd } = etcdRange({ key: compare.key })
  return {
    result: compareResult[compare.op],
    target: compareTarget[compare.target],
    key,
    ...(rangeEnd === '' ? {} : { rangeEnd }),
    [compare.target]: compare.value,
  }
}

function etcdOperation(operation: Operation, isSerializable: boolean): EtcdOperation {
  if (operation.op === 'range') return { range: etcdRangeRequest(operation, isSerializable) }
  const prevKv = operation.previous === true ? { prevKv: true } : {}
  if (operation.op === 'delete') return { delete: { ...etcdRange(operation), ...prevKv } }
  const { key, value, lease = 0 } = operation
  const put = { key, value, ...prevKv }
  if (lease !== 'keep') return { put: lease === 0 ? put : { ...put, lease } }
  return {
    txn: {
      compare: [{ result: compareResult['>'], target: compareTarget.version, key, version: 0 }],
      success: [{ put: { ...put, ignoreLease: true } }],
      failure: [{ put }],
    },
  }
}

function replyOf(
  operation: Operation,
  response: EtcdOperationResponse | undefined,
  budget: ReplyBudget,
): OperationReply {
  if (operation.op === 'range') {
    const { range } = response ?? {}
    if (range === undefined) throw unexpected('no result for a range read')
    return { op: 'range', ...rangeReplyOf(range, budget) }
  }
  if (operation.op === 'delete') {
    const found = response?.delete
    if (found === undefined) throw unexpected('no result for a delete')
    const { deleted, prevKvs } = found
    return operation.previous === true
      ? { op: 'delete', deleted, previous: prevKvs }
      : { op: 'delete', deleted }
  }
  const put = response?.put ?? response?.txn?.responses[0]?.put
  if (put === undefined) throw unexpected('no result for a put')
  return operation.previous === true && put.prevKv !== undefined
    ? { op: 'put', previous: put.prevKv }
    : { op: 'put' }
}

function unexpected(what: string): AlthingError {
  return new AlthingError('internal', `unexpected reply from etcd to a transaction: it has ${what}`, {
    outcome: 'unknown',
  })
}
