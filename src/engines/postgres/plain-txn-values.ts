// The client's side of `sql/plain-txn.ts`.
import { queueKeys } from './sql/inlined-writes.ts'

/** A command as `command-json.ts` encodes it. Only a transaction has these fields. */
interface CommandJson {
  readonly compare: readonly CompareJson[]
  readonly then: readonly OperationJson[]
  readonly else?: readonly OperationJson[]
}

type CompareJson = readonly [target: string, key: string, op: string, value: string | number]
type OperationJson = Readonly<Partial<Record<'op' | 'from' | 'end' | 'value', string>> & { lease?: number }>

/** A longer command has large values, and parsing it again costs more than the function saves. */
const lengthMax = 512 * 1024
const targets = ['modRevision', 'createRevision', 'value']

/** The arguments of `apply_plain_txn` after the batch's number, or `undefined` if the command needs `apply_batch`. */
export function plainTxnValues(command: string): (string | null)[] | undefined {
  if (command.length > lengthMax) return undefined
  const { compare, then, else: otherwise } = JSON.parse(command) as CommandJson
  if (otherwise === undefined || !compare.every(isPlainCompare) || !then.every(isPlainWrite)) return undefined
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
    write.op !== 'range' && write.end === `${write.from}00` && !(write.lease === -1 || 'previous' in write)
  )
}

/** Strings are hexadecimal bytes. */
function arrayLiteral(items: readonly (string | number | undefined)[]): string {
  return `{${items.map((item) => (typeof item === 'string' ? `"\\\\x${item}"` : (item ?? 'null'))).join()}}`
}
