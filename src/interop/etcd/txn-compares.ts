// Evaluates the comparisons of etcd's transactions that the store cannot, such as those of ranges and leases. Each
// result comes with guards: store conditions under which it still holds at the commit.
import { compareBytes } from '../../core/base/bytes.ts'
import { isAsRead, isPresent } from '../../core/block/key-operations.ts'
import type { Compare, CompareOp, KeyValue } from '../../core/contracts/store.ts'
import { compareResult, compareTarget, type ReceivedTxn } from '../../engines/etcd/messages.ts'
import type { LeaseIds } from './lease-ids.ts'

export type EtcdCompare = ReceivedTxn['compare'][number]

/** A comparison's result at one revision. */
export interface Verdict {
  readonly holds: boolean
  /** While these hold, `holds` is unchanged. `undefined` if a new key could change it, which the store cannot check. */
  readonly guards: readonly Compare[] | undefined
}

const ops = namesOf(compareResult)
const targets = namesOf(compareTarget)
const missingKey: KeyValue = {
  key: '',
  value: new Uint8Array(0),
  createRevision: 0,
  modRevision: 0,
  version: 0,
  lease: 0,
}

/** Returns the same comparison as a store condition, if there is one. */
export function storeCompareOf(compare: EtcdCompare): Compare | undefined {
  const { key } = compare
  const op = ops.get(compare.result)
  const target = targets.get(compare.target)
  if (compare.rangeEnd !== '' || op === undefined || target === undefined) return undefined
  if (target === 'value') return { target, key, op, value: compare.value }
  // Leases have other ids in the store, and in another order.
  if (target === 'lease')
    return compare.lease === 0n && (op === '=' || op === '!=') ? { target, key, op, value: 0 } : undefined
  const value = compare[target]
  return Number.isSafeInteger(value) && value >= 0 ? { target, key, op, value } : undefined
}

/** Evaluates a comparison on all keys of its range. It must hold for each, or for a missing key if there is none. */
export function evaluateCompare(
  compare: EtcdCompare,
  kvs: readonly KeyValue[],
  revision: number,
  leaseIds: LeaseIds,
): Verdict {
  const counterexample = kvs.find((kv) => !holdsFor(compare, kv, leaseIds))
  if (counterexample !== undefined)
    return { holds: false, guards: [isAsRead(counterexample.key, counterexample)] }
  const [first] = kvs
  const holds =
    first !== undefined || (compare.target !== compareTarget.value && holdsFor(compare, missingKey, leaseIds))
  if (compare.rangeEnd === '') {
    const sameCondition = holds ? storeCompareOf(compare) : undefined
    return { holds, guards: [sameCondition ?? isAsRead(compare.key, first)] }
  }
  // For a range, the result stands if later puts cannot break it and deletes cannot empty the range.
  if (!holds || !holdsForLaterPuts(compare, revision)) return { holds, guards: undefined }
  if (first === undefined) return { holds, guards: [] }
  return { holds, guards: [isPresent(first.key)] }
}

/** Whether a comparison that holds for all keys at `revision` also holds for any key that is put later. */
function holdsForLaterPuts(compare: EtcdCompare, revision: number): boolean {
  const op = ops.get(compare.result)
  if (op !== '>' && op !== '!=') return false
  const target = targets.get(compare.target)
  if (target === 'version') return compare.version < 1
  return (target === 'createRevision' || target === 'modRevision') && compare[target] <= revision
}

/** Evaluates a comparison on one key. As in etcd, an unknown operator holds, and an unknown target counts as equal. */
function holdsFor(compare: EtcdCompare, kv: KeyValue, leaseIds: LeaseIds): boolean {
  const difference = differenceOf(compare, kv, leaseIds)
  const outcomes: Record<CompareOp, boolean> = {
    '=': difference === 0,
    '!=': difference !== 0,
    '<': difference < 0,
    '>': difference > 0,
  }
  const op = ops.get(compare.result)
  return op === undefined || outcomes[op]
}

function differenceOf(compare: EtcdCompare, kv: KeyValue, leaseIds: LeaseIds): number {
  const target = targets.get(compare.target)
  if (target === undefined) return 0
  if (target === 'value') return compareBytes(kv.value, compare.value)
  return target === 'lease' ? Number(leaseIds.idOf(kv.lease) - compare.lease) : kv[target] - compare[target]
}

function namesOf<Name extends string>(numbers: Readonly<Record<Name, number>>): ReadonlyMap<number, Name> {
  return new Map((Object.keys(numbers) as Name[]).map((name) => [numbers[name], name]))
}
