import { AlthingError } from '../../../core/contracts/errors.ts'
import type { JsonValue } from '../../../core/base/json-value.ts'
import { shorten } from '../../history/event-fields.ts'
import type { Operation } from '../../history/operation.ts'

/** The error for an operation that a model does not know, or whose argument or result is malformed. */
export function malformedOperation(model: string, operation: Operation, problem: string): AlthingError {
  const where = `${operation.op} of process ${operation.process} at time ${operation.calledAt}`
  return new AlthingError('invalid-argument', `model ${model}: ${where}: ${problem}`, {
    details: { index: operation.index },
  })
}

export function unknownOperation(
  model: string,
  operation: Operation,
  known: readonly string[],
): AlthingError {
  return malformedOperation(model, operation, `the model supports only the operations ${known.join(', ')}`)
}

/** Returns `undefined` if `value` is not a JSON object, or has no such member. */
export function memberOf(value: JsonValue | undefined, name: string): JsonValue | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined
  const object = value as { readonly [name: string]: JsonValue }
  return Object.hasOwn(object, name) ? object[name] : undefined
}

/** The result of an operation that reports success as a boolean, or `undefined` if its outcome is unknown. */
export function booleanResult(model: string, operation: Operation): boolean | undefined {
  if (operation.outcome !== 'ok') return undefined
  if (typeof operation.output === 'boolean') return operation.output
  throw malformedOperation(
    model,
    operation,
    `the result is ${shown(operation.output)}, but must be true or false`,
  )
}

/** The list of steps that a `txn` was called with. */
export function stepsOf(model: string, operation: Operation): readonly JsonValue[] {
  const { input } = operation
  if (Array.isArray(input)) return input
  const problem = `the value of the call is ${shown(input)}, but must be a list of steps`
  throw malformedOperation(model, operation, problem)
}

/** The results of the `count` steps of a `txn`, or none if its outcome is unknown. */
export function resultsOf(model: string, operation: Operation, count: number): readonly JsonValue[] {
  const { output, outcome } = operation
  if (outcome !== 'ok') return []
  if (Array.isArray(output) && output.length === count) return output
  const problem = `the result is ${shown(output)}, but must be a list of ${count} results`
  throw malformedOperation(model, operation, problem)
}

export function shown(value: JsonValue | undefined): string {
  return value === undefined ? 'absent' : shorten(JSON.stringify(value))
}
