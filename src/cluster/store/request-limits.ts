import { withDefaults } from '../../core/base/with-defaults.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import { type Compare, type Operation, storeLimits } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { StoreCommand } from '../../core/model/types.ts'
import { wideLimits } from '../../core/model/wide-txn.ts'

/** Request size limits, which can be set lower than the defaults in `storeLimits`. */
export interface RequestLimits {
  /** The maximum size of a key, in bytes. Default: 4 KiB. */
  readonly keyBytesMax: number
  /** The maximum size of a value, in bytes. Default: 1 MiB. */
  readonly valueBytesMax: number
  /** The maximum number of conditions, or of operations in one branch, of a transaction. Default: 128. */
  readonly txnOperationsMax: number
  /** The maximum size of a transaction, in bytes. Default: 2 MiB. */
  readonly txnBytesMax: number
}

/** Validates configured limits. Returns `undefined` if none is tighter than the model's own. */
export function requestLimits(given: Partial<RequestLimits>): RequestLimits | undefined {
  const { keyBytesMax, valueBytesMax, txnOperationsMax, txnBytesMax } = withDefaults(storeLimits, given)
  const limits = { keyBytesMax, valueBytesMax, txnOperationsMax, txnBytesMax }
  let isTighter = false
  for (const name of Object.keys(limits) as (keyof RequestLimits)[]) {
    const max = storeLimits[name]
    wholeNumber(name, limits[name], 1, max)
    isTighter ||= limits[name] < max
  }
  return isTighter ? limits : undefined
}

/** Returns a `too-large` error that names the field, if a well-formed transaction exceeds a limit. */
export function checkRequest(
  txn: Pick<Extract<StoreCommand, { type: 'txn' }>, 'compare' | 'then' | 'else' | 'isBulk' | 'numberings'>,
  given: RequestLimits,
): AlthingError | undefined {
  // A bulk transaction holds the records of many callers. Its builder has checked each caller's part.
  if (txn.isBulk === true) return undefined
  const limits = txn.numberings === undefined ? given : widened(given)
  const lists = { compare: txn.compare, then: txn.then, else: txn.else } as const
  let bytes = 0
  for (const [name, list] of Object.entries(lists)) {
    if (list.length > limits.txnOperationsMax) {
      return tooLarge(name, `${list.length} entries`, limits.txnOperationsMax)
    }
    for (const [i, part] of list.entries()) {
      const { key, value } = sizesOf(part)
      if (key > limits.keyBytesMax) return tooLarge(`${name}[${i}].key`, `${key} bytes`, limits.keyBytesMax)
      if (value > limits.valueBytesMax)
        return tooLarge(`${name}[${i}].value`, `${value} bytes`, limits.valueBytesMax)
      bytes += key + value
    }
  }
  return bytes > limits.txnBytesMax
    ? tooLarge('the transaction', `${bytes} bytes`, limits.txnBytesMax)
    : undefined
}

/** Returns the limits for a wide transaction: the larger `wideLimits`, except where the operator has set a limit. */
function widened(given: RequestLimits): RequestLimits {
  const limits = { ...given }
  for (const name of Object.keys(wideLimits) as (keyof typeof wideLimits)[])
    if (given[name] === storeLimits[name]) limits[name] = wideLimits[name]
  return limits
}

function sizesOf(part: Compare | Operation): { readonly key: number; readonly value: number } {
  const value = 'value' in part && typeof part.value !== 'number' ? part.value.byteLength : 0
  const end = 'end' in part ? (part.end?.length ?? 0) : 0
  return { key: Math.max(part.key.length, end), value }
}

function tooLarge(field: string, has: string, limit: number): AlthingError {
  return refusal('too-large', `${field} has ${has}, but at most ${limit} are allowed here`, { field, limit })
}
