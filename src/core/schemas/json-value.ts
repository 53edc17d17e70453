import { isDeepStrictEqual } from 'node:util'
import { isPlainObject } from '../base/any-realm.ts'
import type { JsonValue } from '../base/json-value.ts'
import { invalidArgument } from '../contracts/errors.ts'

const maxDepth = 32

/** Returns a copy of `value`. Throws `invalid-argument`, with the path, for any part that JSON would change. */
export function jsonValue(field: string, value: unknown, depth = 0): JsonValue {
  if (depth > maxDepth) throw invalidArgument(field, '...', `at most ${maxDepth} levels deep`)
  switch (typeof value) {
    case 'boolean':
      return value
    case 'string':
      if (/\p{Surrogate}/u.test(value)) throw invalidArgument(field, value, 'well-formed Unicode')
      return value
    case 'number':
      if (!Number.isFinite(value)) throw invalidArgument(field, String(value), 'a finite number')
      if (Number.isInteger(value) && !Number.isSafeInteger(value))
        throw invalidArgument(field, value, 'within 2^53, or given as text: a number would lose digits')
      return value
    case 'object':
      return value === null ? null : jsonContainer(field, value, depth)
    default:
      throw invalidArgument(field, value === undefined ? value : `a ${typeof value}`, 'a JSON value')
  }
}

function jsonContainer(field: string, value: object, depth: number): JsonValue {
  // `map` alone would give an array of the caller's realm, which `equalJson` tells from ours.
  if (Array.isArray(value)) return [...value.map((item, i) => jsonValue(`${field}.${i}`, item, depth + 1))]
  if (!isPlainObject(value))
    throw invalidArgument(field, Object.prototype.toString.call(value), 'a JSON value')
  return Object.fromEntries(
    Object.entries(value).map(([name, item]) => [name, jsonValue(`${field}.${name}`, item, depth + 1)]),
  )
}

/** Whether two JSON values are the same, whatever the order of their names. */
export function equalJson(a: JsonValue, b: JsonValue): boolean {
  return isDeepStrictEqual(a, b)
}
