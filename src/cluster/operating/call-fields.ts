import { hostPortForm, parseHostPort } from '../../core/contracts/address.ts'
import { AlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { Plain } from './operator-calls.ts'

/** The named arguments of an admin operation. */
export type Fields = Readonly<Record<string, unknown>>

/** Returns the argument's fields. Throws `invalid-argument` for a non-object, or for a field not in `names`. */
export function fieldsOf(argument: Plain, names: readonly string[]): Fields {
  if (argument === null) return {}
  if (typeof argument !== 'object' || Array.isArray(argument) || argument instanceof Uint8Array)
    throw invalidArgument('argument', argument, `an object with ${names.join(', ')}`)
  const unknownName = Object.keys(argument).find((name) => !names.includes(name))
  if (unknownName !== undefined) throw invalidArgument('argument', unknownName, `one of ${names.join(', ')}`)
  return argument as Fields
}

export function requiredWhole(fields: Fields, name: string): number {
  const value = optionalWhole(fields, name)
  if (value === undefined) throw invalidArgument(name, value, 'a whole number > 0')
  return value
}

export function optionalWhole(fields: Fields, name: string): number | undefined {
  const value = fields[name]
  if (value === undefined || value === null) return undefined
  return wholeNumber(name, value, 1)
}

export function optionalFlag(fields: Fields, name: string): boolean | undefined {
  const value = fields[name]
  if (value === undefined || value === null) return undefined
  if (typeof value !== 'boolean') throw invalidArgument(name, value, 'true or false')
  return value
}

export function requiredText(fields: Fields, name: string): string {
  const value = fields[name]
  if (typeof value !== 'string' || value === '') throw invalidArgument(name, value, 'a string')
  return value
}

export function optionalAddress(fields: Fields, name: string): string | undefined {
  const value = fields[name]
  if (value === undefined || value === null) return undefined
  const { port = 0 } = typeof value === 'string' ? (parseHostPort(value) ?? {}) : {}
  if (port < 1) throw invalidArgument(name, value, hostPortForm)
  return value as string
}

/** The error for an operation that the cluster's current state does not allow. Nothing was changed. */
export function conflict(problem: string): AlthingError {
  return refusal('conflict', problem)
}

/** The error for an update that lost to a concurrent change on every attempt. */
export function contended(what: string): AlthingError {
  const problem = `someone else has just changed the ${what}: try again`
  return new AlthingError('conflict', problem, { outcome: 'none', retryable: true })
}

/** Returns the fields of an admin operation's reply, or none if it is not an object. The caller validates them. */
export function answerFields(answer: Plain): Fields {
  return typeof answer !== 'object' || answer === null || Array.isArray(answer) ? {} : (answer as Fields)
}
