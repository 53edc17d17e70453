// The checks that etcd makes on a transaction before it reads the store: sizes, empty keys and keys written twice.
import type { Received } from '../../core/contracts/protobuf.ts'
import { type KeyRange, storeLimits } from '../../core/contracts/store.ts'
import type { putRequest, ReceivedOperation, ReceivedTxn } from '../../engines/etcd/messages.ts'
import { isInRange, rangeEnd } from '../../core/model/key-space.ts'
import { etcdError } from './etcd-status.ts'
import { checkRange, keyRangeOf } from './ranges.ts'

interface Writes {
  readonly puts: ReadonlySet<string>
  readonly deletes: readonly KeyRange[]
}

/** The most writes that etcd accepts on two levels. A bound is needed, as each put is checked against each delete. */
const maxWrites = 64 * 64

/** Validates a transaction in the same order as etcd, so that clients get the same error. */
export function checkTxn(txn: ReceivedTxn): void {
  checkOperations(txn, storeLimits.txnOperationsMax)
  checkedWritesOf(txn.success)
  checkedWritesOf(txn.failure)
}

export function checkPut(put: Received<typeof putRequest>): void {
  if (put.key === '') throw etcdError('emptyKey')
  if (put.ignoreValue && put.value.byteLength > 0) throw etcdError('valueProvided')
  if (put.ignoreLease && put.lease !== 0n) throw etcdError('leaseProvided')
}

/** Checks each operation. An inner transaction may have as many as the outer ones have left, which bounds the depth. */
function checkOperations({ compare, success, failure }: ReceivedTxn, maxOperations: number): void {
  const count = Math.max(compare.length, success.length, failure.length)
  if (count > maxOperations) throw etcdError('tooManyOperations')
  if (compare.some(({ key }) => key === '')) throw etcdError('emptyKey')
  for (const operation of [...success, ...failure]) {
    const { range, put, delete: deletion, txn } = operation
    if (Object.values(operation).filter((kind) => kind !== undefined).length !== 1)
      throw etcdError('keyNotFound')
    if (range !== undefined) checkRange(range)
    if (put !== undefined) checkPut(put)
    if (deletion?.key === '') throw etcdError('emptyKey')
    if (txn !== undefined) checkOperations(txn, maxOperations - count)
  }
}

/** Collects the writes, and throws if a key that may be put is also put again or deleted. Deletes may overlap. */
function checkedWritesOf(operations: readonly ReceivedOperation[]): Writes {
  const puts = new Set<string>()
  let deletes: KeyRange[] = []
  for (const operation of operations) {
    const writes = writesOfOne(operation)
    for (const key of writes.puts)
      if (puts.has(key) || isDeleted(key, deletes)) throw etcdError('duplicateKey')
    if (writes.deletes.length > 0) {
      for (const key of puts) if (isDeleted(key, writes.deletes)) throw etcdError('duplicateKey')
      deletes = deletes.concat(writes.deletes)
    }
    for (const key of writes.puts) puts.add(key)
    if (puts.size + deletes.length > maxWrites) throw etcdError('tooManyOperations')
  }
  return { puts, deletes }
}

function writesOfOne({ put, delete: deletion, txn }: ReceivedOperation): Writes {
  if (txn === undefined)
    return {
      puts: new Set(put === undefined ? [] : [put.key]),
      deletes: deletion === undefined ? [] : [keyRangeOf(deletion)],
    }
  // Only one branch of an inner transaction will run, so the two may write the same keys.
  const success = checkedWritesOf(txn.success)
  const failure = checkedWritesOf(txn.failure)
  return {
    puts: new Set([...success.puts, ...failure.puts]),
    deletes: [...success.deletes, ...failure.deletes],
  }
}

function isDeleted(key: string, deletes: readonly KeyRange[]): boolean {
  return deletes.some((range) => isInRange(key, range.key, rangeEnd(range)))
}
