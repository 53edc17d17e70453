import { compareBytes } from '../../core/base/bytes.ts'
import type { Compare, CompareOp, KeyValue } from '../../core/contracts/store.ts'
import { compareResult, compareTarget, type ReceivedTxn } from '../../engines/etcd/messages.ts'
import type { LeaseIds } from './lease-ids.ts'

export type AskedCompare = ReceivedTxn['compare'][number]

/** What a comparison has found at one revision. */
export interface Verdict {
  readonly holds: boolean
  /** While these are true, so is `holds`. `undefined`: a new key in the range could change it, which the store cannot check. */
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

/** The same comparison in the store's terms, if it has one. */
export function storeCompareOf(asked: AskedCompare): Compare | undefined {
  const { key } = asked
  const op = ops.get(asked.result)
  const target = targets.get(asked.target)
  if (asked.rangeEnd !== '' || op === undefined || target === undefined) return undefined
  if (target === 'value') return { target, key, op, value: asked.value }
  // Leases have other ids in the store, and in another order.
  if (target === 'lease')
    return asked.lease === 0n && (op === '=' || op === '!=') ? { target, key, op, value: 0 } : undefined
  const value = asked[target]
  return Number.isSafeInteger(value) && value >= 0 ? { target, key, op, value } : undefined
}

/** `kvs` are all keys of the comparison's range at `revision`. It must hold for each, or for a missing key if there is none. */
export function judge(
  asked: AskedCompare,
  kvs: readonly KeyValue[],
  revision: number,
  leaseIds: LeaseIds,
): Verdict {
  const against = kvs.find((kv) => !holdsFor(asked, kv, leaseIds))
  if (against !== undefined) return { holds: false, guards: [isUnchanged(against.key, against)] }
  const [first] = kvs
  const holds =
    first !== undefined || (asked.target !== compareTarget.value && holdsFor(asked, missingKey, leaseIds))
  if (asked.rangeEnd === '') {
    const same = holds ? storeCompareOf(asked) : undefined
    return { holds, guards: [same ?? isUnchanged(asked.key, first)] }
  }
  if (!holds || !holdsForLaterPuts(asked, revision)) return { holds, guards: undefined }
  return {
    holds,
    guards: first === undefined ? [] : [{ target: 'version', key: first.key, op: '>', value: 0 }],
  }
}

export function isUnchanged(key: string, kv: KeyValue | undefined): Compare {
  return { target: 'modRevision', key, op: '=', value: kv?.modRevision ?? 0 }
}

/** Whether a comparison that holds for all keys at `revision` also holds for whatever is put later. */
function holdsForLaterPuts(asked: AskedCompare, revision: number): boolean {
  const op = ops.get(asked.result)
  if (op !== '>' && op !== '!=') return false
  const target = targets.get(asked.target)
  if (target === 'version') return asked.version < 1
  return (target === 'createRevision' || target === 'modRevision') && asked[target] <= revision
}

/** As in etcd, an unknown operator holds, and an unknown target is equal. */
function holdsFor(asked: AskedCompare, kv: KeyValue, leaseIds: LeaseIds): boolean {
  const difference = differenceOf(asked, kv, leaseIds)
  const outcomes: Record<CompareOp, boolean> = {
    '=': difference === 0,
    '!=': difference !== 0,
    '<': difference < 0,
    '>': difference > 0,
  }
  const op = ops.get(asked.result)
  return op === undefined || outcomes[op]
}

function differenceOf(asked: AskedCompare, kv: KeyValue, leaseIds: LeaseIds): number {
  const target = targets.get(asked.target)
  if (target === undefined) return 0
  if (target === 'value') return compareBytes(kv.value, asked.value)
  return target === 'lease' ? Number(leaseIds.idOf(kv.lease) - asked.lease) : kv[target] - asked[target]
}

function namesOf<Name extends string>(numbers: Readonly<Record<Name, number>>): ReadonlyMap<number, Name> {
  return new Map((Object.keys(numbers) as Name[]).map((name) => [numbers[name], name]))
}
