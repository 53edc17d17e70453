import { isPlainObject } from '../../core/base/any-realm.ts'
import { errorText } from '../../core/base/error-text.ts'
import { hiddenStateOf } from '../../core/base/hidden-state.ts'
import { refusal } from '../../core/contracts/errors.ts'

/** The default cache key of a wrapped call: its arguments as JSON. Throws `invalid-argument` if that is ambiguous. */
export function keyOfArguments(...given: readonly unknown[]): string {
  try {
    return JSON.stringify(given, distinct)
  } catch (error) {
    const message = `cannot make a cache key from these arguments (${errorText(error)}); pass the option key, a function that returns one`
    throw refusal('invalid-argument', message, { field: 'key' })
  }
}

/** A replacer that spells out the values which plain JSON would confuse. */
function distinct(this: unknown, _name: string, value: unknown): unknown {
  if (value === undefined) return Array.isArray(this) ? { Undefined: true } : value
  if (typeof value === 'function' || typeof value === 'symbol') throw new Error(`one has a ${typeof value}`)
  if (typeof value === 'bigint' || value instanceof RegExp) return { [value.constructor.name]: String(value) }
  if (typeof value === 'number' && !Number.isFinite(value)) return { Number: String(value) }
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  if (value instanceof Map || value instanceof Set || value instanceof URLSearchParams)
    return { [value.constructor.name]: [...value] }
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1)
  // A signal does not change the result, and a typed array shows its items.
  if (kind === 'AbortSignal' || (ArrayBuffer.isView(value) && kind !== 'DataView')) return value
  const name: string | undefined = isPlainObject(value) ? undefined : value.constructor?.name
  if (kind !== 'Object' || hidesState(value))
    throw new Error(`JSON does not show what one ${name ?? 'object'} holds`)
  return name === undefined ? value : { [name]: { ...value } }
}

function hidesState(value: object): boolean {
  const isShown = (name: symbol): boolean => Object.prototype.propertyIsEnumerable.call(value, name)
  if (Object.getOwnPropertySymbols(value).some(isShown)) return true
  if (isPlainObject(value)) return false
  const hasOnlyHiddenFields = Object.keys(value).length === 0 && Object.getOwnPropertyNames(value).length > 0
  return hasOnlyHiddenFields || hiddenStateOf(value) !== 'none'
}
