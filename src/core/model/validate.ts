import type { ByteString } from '../base/bytes.ts'
import { invalidArgument, refusal, tooLarge } from '../contracts/errors.ts'
import {
  type Compare,
  type KeyRange,
  type Operation,
  type RangeRequest,
  storeLimits,
} from '../contracts/store.ts'
import { hashOf } from './changed-keys.ts'
import { mutationForms } from './command-forms.ts'
import { rangeEnd } from './key-space.ts'
import type { StoreMutation } from './types.ts'
import { validateNumberings, wideLimits } from './wide-txn.ts'

type TxnLimits = Readonly<Record<keyof typeof wideLimits, number>>

const maxFewLeases = 500
export const notByteString = /[^\u0000-\u00ff]/
/** The log's format has the positions in these two lists. */
export const compareOps = ['=', '!=', '<', '>'] as const
export const compareTargets = ['value', 'version', 'createRevision', 'modRevision', 'lease'] as const

/**
 * Checks a client's mutation against its types and the store's limits. Throws `invalid-argument` or `too-large`,
 * naming the field (`then[2].key`). Engines call it first; the model repeats it, so that all replicas agree.
 */
export function validateMutation(mutation: StoreMutation): void {
  const { type } = mutation
  if (type === 'txn') return validateTxn(mutation)
  if (type === 'grantLease') return validateTtl(mutation.ttlMs)
  if (!Object.hasOwn(mutationForms, type)) throw invalidArgument('type', type, 'a mutation of the store')
  const values = mutation as unknown as Readonly<Record<string, number>>
  for (const name of Object.keys(mutationForms[type].fields)) validateInteger(name, values[name] as number, 1)
}

/** Checks a client's read. Throws `invalid-argument` or `too-large`. */
export function validateRange(request: RangeRequest): void {
  const { key, end } = request
  const isPage = end !== undefined
  validateBytes('range.key', isPage ? withinLimit(key, storeLimits.keyBytesMax) : key)
  if (isPage && end !== null) validateBytes('range.end', withinLimit(end, storeLimits.keyBytesMax))
  validateRangeOptions(request, 'range')
}

/** Strips the 0x00 by which a page continues after a key of the maximum length, so that reads may have it. */
export function withinLimit(bound: ByteString, maxKeyBytes: number): ByteString {
  const isAfterLongest = typeof bound === 'string' && bound.length === maxKeyBytes + 1 && bound.endsWith('\0')
  return isAfterLongest ? bound.slice(0, -1) : bound
}

function validateRangeOptions(request: RangeRequest, field: string): void {
  if (request.limit !== undefined) validateInteger(`${field}.limit`, request.limit, 0)
  if (request.revision !== undefined) validateInteger(`${field}.revision`, request.revision, 1)
  if (request.skipCount !== undefined && typeof request.skipCount !== 'boolean')
    throw invalidArgument(`${field}.skipCount`, request.skipCount, 'true or false')
  if (request.order !== undefined && request.order !== 'ascending' && request.order !== 'descending') {
    throw invalidArgument(`${field}.order`, request.order, `'ascending' or 'descending'`)
  }
}

/** Checks the id of a lease. Throws `invalid-argument`. */
export function validateLease(lease: number): void {
  validateInteger('lease', lease, 1)
}

/** Sorts the `ids` of `Store.leases`. Returns `undefined` to list all: for none, too many, or inexact etcd ids. */
export function fewLeases(ids: readonly number[] = []): number[] | undefined {
  if (!Array.isArray(ids)) throw invalidArgument('ids', ids, 'an array of lease ids')
  const distinct = [...new Set<number>(ids)]
  const areExact = distinct.every((id) => Number.isSafeInteger(id) && id > 0)
  const areFew = distinct.length > 0 && distinct.length <= maxFewLeases
  return areExact && areFew ? distinct.sort((a, b) => a - b) : undefined
}

/** Checks the leases of one call for renewal. Throws `invalid-argument` or `too-large`. */
export function validateRenewals(leases: readonly number[]): void {
  if (!Array.isArray(leases)) throw invalidArgument('leases', leases, 'an array')
  validateCount('leases', leases.length, storeLimits.renewalsMax)
  for (const [i, lease] of leases.entries()) validateInteger(`leases[${i}]`, lease, 1)
}

/** Checks `key` and `end`. Throws `invalid-argument` or `too-large`. */
export function validateKeyRange(range: KeyRange, field: string): void {
  validateBytes(`${field}.key`, range.key)
  if (range.end !== undefined && range.end !== null) validateBytes(`${field}.end`, range.end)
}

function validateTxn(txn: Extract<StoreMutation, { type: 'txn' }>): void {
  const limits = txn.numberings === undefined ? storeLimits : wideLimits
  validateList('compare', txn.compare, limits)
  validateList('then', txn.then, limits)
  validateList('else', txn.else, limits)
  let bytes = 0
  for (let i = 0; i < txn.compare.length; i++) bytes += validateCompare(txn.compare[i] as Compare, i, limits)
  bytes += validateBranch(txn.then, 'then', limits) + validateBranch(txn.else, 'else', limits)
  if (bytes > limits.txnBytesMax) throw tooLarge('the transaction', bytes, limits.txnBytesMax)
  if (txn.numberings !== undefined) validateNumberings(txn)
}

function validateList(field: string, list: readonly unknown[], limits: TxnLimits): void {
  if (!Array.isArray(list)) throw invalidArgument(field, list, 'an array')
  validateCount(field, list.length, limits.txnOperationsMax)
}

/** Checks the number of entries in a list of a transaction. Throws `too-large`. */
export function validateCount(field: string, count: number, limit = storeLimits.txnOperationsMax): void {
  if (count <= limit) return
  throw refusal('too-large', `${field} has ${count} entries, but at most ${limit} are allowed`, {
    field,
    limit,
  })
}

/** Returns the bytes that count against the limit of a transaction. */
function validateCompare(compare: Compare, index: number, limits: TxnLimits): number {
  if (isPlainCompare(compare)) return compare.key.length
  const field = `compare[${index}]`
  validateObject(compare, field)
  validateBytes(`${field}.key`, compare.key)
  if (!compareOps.includes(compare.op))
    throw invalidArgument(`${field}.op`, compare.op, `'=', '!=', '<' or '>'`)
  if (!compareTargets.includes(compare.target)) {
    throw invalidArgument(`${field}.target`, compare.target, `one of ${compareTargets.join(', ')}`)
  }
  if (compare.target !== 'value') {
    validateInteger(`${field}.value`, compare.value, 0)
    return compare.key.length
  }
  validateValue(`${field}.value`, compare.value, limits)
  return compare.key.length + compare.value.byteLength
}

/** The fast path: accepts a valid numeric comparison without building field names for errors. */
function isPlainCompare(compare: Compare): boolean {
  if (typeof compare !== 'object' || compare === null || compare.target === 'value') return false
  const { key, op, target, value } = compare
  const isKnown = compareOps.includes(op) && compareTargets.includes(target)
  return isKnown && isPlainKey(key) && Number.isSafeInteger(value) && value >= 0
}

function isPlainKey(key: ByteString): boolean {
  return typeof key === 'string' && key.length <= storeLimits.keyBytesMax && !notByteString.test(key)
}

function validateBranch(operations: readonly Operation[], branch: string, limits: TxnLimits): number {
  let bytes = 0
  let writes = 0
  for (let i = 0; i < operations.length; i++) {
    const operation = operations[i] as Operation
    bytes += plainBytes(operation, limits) ?? validateOperation(operation, `${branch}[${i}]`, limits)
    if (operation.op !== 'range') writes++
  }
  if (writes > 1) validateWrittenOnce(operations, branch)
  return bytes
}

/** A fast check that spares most branches the sort. It may rarely return false for distinct keys. */
function areDistinctKeys(operations: readonly Operation[]): boolean {
  if (operations.some((each) => each.op === 'delete' && each.end !== undefined)) return false
  if (operations.length > 8)
    return new Set(operations.map(({ key }) => hashOf(key))).size === operations.length
  return operations.every(({ key }, index) => operations.findIndex((each) => each.key === key) === index)
}

/** The fast path: returns the size of a valid single-key operation without options, or else `undefined`. */
function plainBytes(operation: Operation, { valueBytesMax }: TxnLimits): number | undefined {
  if (typeof operation !== 'object' || operation === null) return undefined
  const { key } = operation
  if (key === '' || !isPlainKey(key)) return undefined
  if (operation.op === 'put') {
    const { value, lease } = operation
    const isPlain = lease === undefined && value instanceof Uint8Array && value.byteLength <= valueBytesMax
    return isPlain ? key.length + value.byteLength : undefined
  }
  if (operation.end !== undefined) return undefined
  if (operation.op === 'delete') return key.length
  const { op, limit, revision, order } = operation
  const isPlain = op === 'range' && limit === undefined && revision === undefined && order === undefined
  return isPlain ? key.length : undefined
}

function validateOperation(operation: Operation, field: string, limits: TxnLimits): number {
  validateObject(operation, field)
  switch (operation.op) {
    case 'range':
    case 'delete':
      validateKeyRange(operation, field)
      if (operation.op === 'range') validateRangeOptions(operation, field)
      return operation.key.length + (operation.end?.length ?? 0)
    case 'put':
      validateBytes(`${field}.key`, operation.key)
      if (operation.key.length === 0)
        throw invalidArgument(`${field}.key`, operation.key, 'at least one byte')
      validateValue(`${field}.value`, operation.value, limits)
      if (operation.lease !== undefined && operation.lease !== 'keep') {
        validateInteger(`${field}.lease`, operation.lease, 0)
      }
      return operation.key.length + operation.value.byteLength
    default:
      throw invalidArgument(`${field}.op`, (operation as { op: unknown }).op, `'range', 'put' or 'delete'`)
  }
}

interface Written {
  readonly from: ByteString
  readonly end: ByteString | null
  readonly index: number
}

/** Checks that a branch's written ranges do not overlap. It ignores which keys exist, so it needs no state. */
export function validateWrittenOnce(operations: readonly Operation[], branch: string): void {
  if (areDistinctKeys(operations)) return
  const written: Written[] = []
  for (const [index, operation] of operations.entries()) {
    if (operation.op === 'range') continue
    const end = operation.op === 'put' ? `${operation.key}\u0000` : rangeEnd(operation)
    if (end === null || end > operation.key) written.push({ from: operation.key, end, index })
  }
  written.sort((a, b) => {
    if (a.from === b.from) return a.index - b.index
    return a.from < b.from ? -1 : 1
  })
  for (let i = 1; i < written.length; i++) {
    const before = written[i - 1] as Written
    const after = written[i] as Written
    if (before.end !== null && before.end <= after.from) continue
    const field = `${branch}[${Math.max(before.index, after.index)}].key`
    const other = `${branch}[${Math.min(before.index, after.index)}]`
    throw invalidArgument(
      field,
      after.from,
      `different from the keys that ${other} writes: a transaction can write each key only once`,
    )
  }
}

function validateTtl(ttlMs: number): void {
  const { leaseTtlMsMin, leaseTtlMsMax } = storeLimits
  if (Number.isSafeInteger(ttlMs) && ttlMs >= leaseTtlMsMin && ttlMs <= leaseTtlMsMax) return
  throw invalidArgument('ttlMs', ttlMs, `an integer from ${leaseTtlMsMin} to ${leaseTtlMsMax}`)
}

function validateObject(value: unknown, field: string): void {
  if (typeof value !== 'object' || value === null) throw invalidArgument(field, value, 'an object')
}

function validateInteger(field: string, value: number, min: number): void {
  if (Number.isSafeInteger(value) && value >= min) return
  throw invalidArgument(field, value, `an integer from ${min} to ${Number.MAX_SAFE_INTEGER}`)
}

function validateBytes(field: string, bytes: ByteString): void {
  if (typeof bytes !== 'string')
    throw invalidArgument(field, bytes, 'a string, with one character for each byte')
  if (bytes.length > storeLimits.keyBytesMax) throw tooLarge(field, bytes.length, storeLimits.keyBytesMax)
  if (notByteString.test(bytes)) throw invalidArgument(field, bytes, 'a byte string (characters 0 to 255)')
}

function validateValue(field: string, value: Uint8Array, { valueBytesMax }: TxnLimits): void {
  if (!(value instanceof Uint8Array)) throw invalidArgument(field, value, 'a Uint8Array')
  if (value.byteLength > valueBytesMax) throw tooLarge(field, value.byteLength, valueBytesMax)
}
