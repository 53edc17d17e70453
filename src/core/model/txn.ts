// Evaluates a transaction on the store's model: its comparisons, then a check of the branch, then its operations.
import { compareBytes } from '../base/bytes.ts'
import { AlthingError, refusal } from '../contracts/errors.ts'
import {
  type Compare,
  type CompareOp,
  type KeyValue,
  type Operation,
  type OperationReply,
  storeLimits,
} from '../contracts/store.ts'
import { type KeySpace, keyValueBytes, type ReplyBudget } from './key-space.ts'
import type { KeySpan } from './key-span.ts'
import type { LeaseTable } from './leases.ts'
import type { StoreMutation } from './types.ts'

export type TxnMutation = Extract<StoreMutation, { type: 'txn' }>

/** The keys and leases that a transaction works on: those of a store, or of a shard. */
export type TxnKeys = Pick<KeySpace, 'get' | 'put' | 'delete' | 'keysIn' | 'range' | 'assertReadable'> & {
  deleteLarge(span: KeySpan): number
}
export type TxnLeases = Pick<LeaseTable, 'has' | 'move'> & Partial<Pick<LeaseTable, 'keys'>>

/** Whether neither branch writes, so that the transaction needs no log entry. */
export function isReadOnly(txn: TxnMutation): boolean {
  return txn.then.every(isRange) && txn.else.every(isRange)
}

function isRange(operation: Operation): boolean {
  return operation.op === 'range'
}

export function evaluateCompares(keys: Pick<TxnKeys, 'get'>, compares: readonly Compare[]): boolean {
  return compares.every((compare) => evaluateCompare(keys.get(compare.key), compare))
}

/**
 * Throws `lease-not-found`, `compacted`, `future-revision` or `too-large` if the branch cannot be applied. After this
 * check, {@link applyBranch} cannot fail. Returns the reply bytes that are left for ranges.
 */
export function checkBranch(keys: TxnKeys, leases: TxnLeases, operations: readonly Operation[]): ReplyBudget {
  let bytes = storeLimits.rangeReplyBytesMax
  for (const operation of operations) {
    if (operation.op === 'range') {
      if (operation.revision !== undefined) keys.assertReadable(operation.revision)
      continue
    }
    if (operation.op === 'put') assertLease(leases, operation.lease)
    if (operation.previous === true && bytes >= 0) bytes -= previousBytes(keys, operation)
  }
  if (bytes < 0) throw previousTooLarge()
  return { bytes }
}

/** Applies the operations, without committing. The store keeps the values, so do not modify them. */
export function applyBranch(
  keys: TxnKeys,
  leases: TxnLeases,
  operations: readonly Operation[],
  budget: ReplyBudget,
): OperationReply[] {
  return operations.map((operation) => applyOperation(keys, leases, operation, budget))
}

/** Like {@link applyBranch}, for a bulk transaction, whose replies nobody reads. */
export function applyWrites(keys: KeySpace, leases: TxnLeases, operations: readonly Operation[]): [] {
  for (const operation of operations) {
    if (operation.op === 'put') applyPut(keys, leases, operation)
    else if (operation.op === 'range') continue
    else if (operation.end !== undefined) applyDelete(keys, leases, operation)
    else leases.move(operation.key, keys.delete(operation.key)?.lease ?? 0, 0)
  }
  return []
}

function applyOperation(
  keys: TxnKeys,
  leases: TxnLeases,
  operation: Operation,
  budget: ReplyBudget,
): OperationReply {
  if (operation.op === 'put') return applyPut(keys, leases, operation)
  if (operation.op === 'delete') return applyDelete(keys, leases, operation)
  const { kvs, count, more } = keys.range(operation, budget)
  return { op: 'range', kvs, count, more }
}

function applyPut(
  keys: TxnKeys,
  leases: TxnLeases,
  operation: Extract<Operation, { op: 'put' }>,
): OperationReply {
  const previous = keys.put(operation.key, operation.value, operation.lease ?? 0)
  if (operation.lease !== 'keep') leases.move(operation.key, previous?.lease ?? 0, operation.lease ?? 0)
  return operation.previous === true && previous !== undefined ? { op: 'put', previous } : { op: 'put' }
}

function applyDelete(
  keys: TxnKeys,
  leases: TxnLeases,
  operation: Extract<Operation, { op: 'delete' }>,
): OperationReply {
  const { key, end } = operation
  if (end !== undefined && operation.previous !== true) {
    const deleted = keys.deleteLarge({ key, end })
    if (deleted > 0) {
      leases.keys?.clear({ key, end })
      return { op: 'delete', deleted }
    }
  }
  const found = keys.keysIn(operation)
  for (const kv of found) {
    keys.delete(kv.key)
    leases.move(kv.key, kv.lease, 0)
  }
  return operation.previous === true
    ? { op: 'delete', deleted: found.length, previous: found }
    : { op: 'delete', deleted: found.length }
}

function evaluateCompare(kv: KeyValue | undefined, compare: Compare): boolean {
  if (compare.target !== 'value') return holds(compare.op, (kv?.[compare.target] ?? 0) - compare.value)
  return kv !== undefined && holds(compare.op, compareBytes(kv.value, compare.value))
}

function holds(op: CompareOp, difference: number): boolean {
  switch (op) {
    case '=':
      return difference === 0
    case '!=':
      return difference !== 0
    case '<':
      return difference < 0
    case '>':
      return difference > 0
  }
}

function assertLease(leases: TxnLeases, lease: number | 'keep' | undefined): void {
  if (lease === undefined || lease === 0 || lease === 'keep' || leases.has(lease)) return
  throw leaseNotFound(lease)
}

export function leaseNotFound(lease: number): AlthingError {
  return refusal('lease-not-found', `lease ${lease} does not exist: it has expired or was revoked`, { lease })
}

function previousBytes(keys: TxnKeys, operation: Extract<Operation, { op: 'put' | 'delete' }>): number {
  if (operation.op === 'delete') {
    const { kvs, more } = keys.range({ key: operation.key, end: operation.end })
    return more ? Infinity : kvs.reduce((bytes, kv) => bytes + keyValueBytes(kv), 0)
  }
  const kv = keys.get(operation.key)
  return kv === undefined ? 0 : keyValueBytes(kv)
}

export function previousTooLarge(limit: number = storeLimits.rangeReplyBytesMax): AlthingError {
  return refusal(
    'too-large',
    `the previous values that this transaction would return exceed ${limit} bytes: ask for fewer, or delete a smaller range`,
    { limit },
  )
}

/** Copies the compared values, for a read that runs later or is repeated: its caller may reuse the buffers. */
export function withOwnConditions(txn: TxnMutation): TxnMutation {
  const compare = txn.compare.map(
    ({ key, target, op, value }) =>
      ({ key, target, op, value: typeof value === 'number' ? value : Buffer.from(value) }) as Compare,
  )
  return { ...txn, compare }
}
