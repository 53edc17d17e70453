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

export function shown(value: JsonValue | undefined): string {
  return value === undefined ? 'absent' : shorten(JSON.stringify(value))
}
