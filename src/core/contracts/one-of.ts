import { invalidArgument } from './errors.ts'

/** Checks an option or argument. Throws `invalid-argument` with the field, the value and the choices. */
export function oneOf<Value extends string>(field: string, value: unknown, allowed: readonly Value[]): Value {
  if (allowed.includes(value as Value)) return value as Value
  throw invalidArgument(field, value, `one of ${allowed.join(', ')}`)
}
