// Builds the arguments of the fast path for simple transactions, `sql/plain-txn.ts`.
import type { CompareJson, OperationJson, TxnJson } from './command-json.ts'
import { queueKeys } from './sql/inlined-writes.ts'

const targets = ['modRevision', 'createRevision', 'value']

/** Returns the arguments that follow the batch's number, or `undefined` if the command needs `apply_batch`. */
export function plainTxnValues({ compare, then, else: otherwise }: TxnJson): (string | null)[] | undefined {
  if (!compare.every(isPlainCompare) || !then.every(isPlainWrite)) return undefined
  const leases = then.map(({ lease = 0 }) => lease)
  const arrays = [
    compare.map(([, key]) => key),
    ...targets.map((wanted) => compare.map(([target, , , value]) => (target === wanted ? value : undefined))),
    then.map(({ from }) => from),
    then.map(({ value }) => value),
    leases,
    [...new Set(leases)].filter((lease) => lease !== 0),
  ].map(arrayLiteral)
  return [
    ...arrays,
    otherwise.length === 0 ? null : JSON.stringify({ compare: [], then: otherwise, else: [] }),
  ]
}

function isPlainCompare([target, key, op, value]: CompareJson): boolean {
  const fits = target === 'value' || Number.isSafeInteger(value)
  return op === '=' && fits && targets.includes(target) && !key.startsWith(queueKeys)
}

function isPlainWrite(write: OperationJson): boolean {
  return (
    write.op !== 'range' &&
    write.end === `${write.from}00` &&
    !(write.lease === -1 || write.previous === true)
  )
}

/** Formats a PostgreSQL array. Strings are taken as hexadecimal bytes. */
function arrayLiteral(items: readonly (string | number | undefined)[]): string {
  return `{${items.map((item) => (typeof item === 'string' ? `"\\\\x${item}"` : (item ?? 'null'))).join()}}`
}
