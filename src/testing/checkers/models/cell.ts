import type { Operation } from '../../history/operation.ts'
import type { JsonValue } from '../../../core/base/json-value.ts'
import { canonicalNull, type CanonicalValue, canonicalValue } from '../canonical-value.ts'
import { booleanResult, malformedOperation, memberOf, shown } from './decoding.ts'

/** An operation on a single register or key. A missing value is `null`. */
export type CellOp =
  /** `value` is undefined when the result is not known. */
  | { readonly type: 'read'; readonly value: CanonicalValue | undefined }
  | { readonly type: 'write'; readonly value: CanonicalValue }
  | { readonly type: 'append'; readonly value: CanonicalValue }
  /** `existed` is undefined if the result does not report it. */
  | { readonly type: 'delete'; readonly existed: boolean | undefined }
  /** `swapped` is undefined when the result is not known. */
  | {
      readonly type: 'cas'
      readonly expected: CanonicalValue
      readonly value: CanonicalValue
      readonly swapped: boolean | undefined
    }

export type CellVerb = CellOp['type']

/** Options for the register and key-value models. */
export interface CellOptions {
  /** The value of every key before its first change. Default `null`. */
  readonly initial?: JsonValue
  /**
   * What a read of `null` means: that the key had no value (`'empty'`, the default), or that the result was
   * not recorded (`'unknown'`), as in the Knossos checker.
   */
  readonly nilRead?: 'empty' | 'unknown'
}

/** A read that returned `result`. */
export function decodeRead(
  operation: Operation,
  result: JsonValue | undefined,
  { nilRead }: CellOptions,
): CellOp {
  const value = canonicalValue(result)
  const isKnown = operation.outcome === 'ok' && (value !== canonicalNull || nilRead !== 'unknown')
  return { type: 'read', value: isKnown ? value : undefined }
}

export function decodeCellOp(
  model: string,
  verb: CellVerb,
  operation: Operation,
  options: CellOptions,
): CellOp {
  if (verb === 'read') return decodeRead(operation, operation.output, options)
  if (verb === 'write' || verb === 'append')
    return { type: verb, value: canonicalValue(argument(model, operation)) }
  if (verb === 'delete') {
    return { type: verb, existed: typeof operation.output === 'boolean' ? operation.output : undefined }
  }
  const [expected, value] = compareAndSet(model, operation)
  return {
    type: verb,
    expected: canonicalValue(expected),
    value: canonicalValue(value),
    swapped: booleanResult(model, operation),
  }
}

/** Returns the value after `op`, or `undefined` if its result is impossible in this state. */
export function stepCell(state: CanonicalValue, op: CellOp): CanonicalValue | undefined {
  switch (op.type) {
    case 'read':
      return op.value === undefined || op.value === state ? state : undefined
    case 'write':
      return op.value
    case 'append':
      return appended(state, op.value)
    case 'delete':
      return op.existed !== undefined && op.existed !== (state !== canonicalNull) ? undefined : canonicalNull
    case 'cas': {
      const matches = op.expected === state
      if (op.swapped === false) return matches ? undefined : state
      return matches ? op.value : undefined
    }
  }
}

/** A string extends a string or an empty cell. Any other value becomes the last element of a list. */
function appended(state: CanonicalValue, value: CanonicalValue): CanonicalValue {
  const isText = value.startsWith('"')
  if (state === canonicalNull) return isText ? value : `[${value}]`
  if (isText && state.startsWith('"')) return state.slice(0, -1) + value.slice(1)
  if (state === '[]') return `[${value}]`
  return state.startsWith('[') ? `${state.slice(0, -1)},${value}]` : `[${state},${value}]`
}

export function isCellObservation(op: CellOp): boolean {
  return (
    op.type === 'read' ||
    (op.type === 'cas' && op.swapped === false) ||
    (op.type === 'delete' && op.existed === false)
  )
}

/**
 * A change is unobserved if no read returned its value and no successful compare-and-set expected it. Removing it
 * then changes no result. But a failed compare-and-set, or a delete that reports whether the key existed, reveals a
 * value without naming it. If `ops` has one of those, no change counts as unobserved.
 */
export function unobservedCellChange(ops: readonly CellOp[]): (op: CellOp) => boolean {
  const seen = new Set<CanonicalValue>()
  for (const op of ops) {
    if (op.type === 'read' && op.value !== undefined) seen.add(op.value)
    if (op.type === 'cas' && op.swapped !== false) seen.add(op.expected)
    if ((op.type === 'cas' && op.swapped === false) || (op.type === 'delete' && op.existed !== undefined)) {
      return () => false
    }
  }
  if (ops.some(({ type }) => type === 'append')) return unobservedAmongAppends([...seen].join('\n'))
  return (op) => {
    if (op.type === 'write' || op.type === 'cas') return !seen.has(op.value)
    return op.type === 'delete' && !seen.has(canonicalNull)
  }
}

/**
 * An append keeps the old value, so every value up to the next write contains a change's text, without its outer
 * quotes or brackets. If no `seen` value contains that, nothing read the cell meanwhile. Only `null` leaves no trace.
 */
function unobservedAmongAppends(seen: string): (op: CellOp) => boolean {
  return (op) => {
    if (op.type === 'read' || op.type === 'delete' || op.value === canonicalNull) return false
    return !seen.includes(/^["[]/.test(op.value) ? op.value.slice(1, -1) : op.value)
  }
}

function argument(model: string, operation: Operation): JsonValue {
  if (operation.input !== undefined) return operation.input
  throw malformedOperation(model, operation, 'the call has no value')
}

/** The call's argument is `[expected, new]` or `{ "expected": …, "value": … }`. */
function compareAndSet(model: string, operation: Operation): readonly [JsonValue, JsonValue] {
  const { input } = operation
  if (Array.isArray(input) && input.length === 2) return [input[0] as JsonValue, input[1] as JsonValue]
  const expected = memberOf(input, 'expected')
  const value = memberOf(input, 'value')
  if (expected !== undefined && value !== undefined) return [expected, value]
  const allowed = '[expected, new] or {"expected": …, "value": …}'
  throw malformedOperation(
    model,
    operation,
    `the value of the call is ${shown(input)}, but must be ${allowed}`,
  )
}
