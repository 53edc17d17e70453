import { types } from 'node:util'

/**
 * Copies a value that is used later than it is given, since the user's code may change it meanwhile. It covers plain
 * objects, dates and collections, and drops undefined fields as JSON does. Deeper than `levels`, it shares.
 */
export function snapshot(value: unknown, levels = 8): unknown {
  if (typeof value !== 'object' || value === null || levels === 0) return value
  if (Array.isArray(value)) return value.map((each) => snapshot(each, levels - 1))
  if ('toJSON' in value) {
    if (types.isDate(value)) return new Date(value)
    return Buffer.isBuffer(value) ? Buffer.from(value) : value
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return copyOfCollection(value, levels)
  const copy: Record<string, unknown> = { ...value }
  for (const name in copy) {
    const part = copy[name]
    if (typeof part === 'object') copy[name] = snapshot(part, levels - 1)
    else if (part === undefined) delete copy[name]
  }
  return copy
}

/** Keys and members keep their identity, which a map-reduce job's `combine` may rely on. */
function copyOfCollection(value: object, levels: number): object {
  if (types.isTypedArray(value)) return value.slice()
  if (value.constructor === Set) return new Set(value as Set<unknown>)
  if (value.constructor !== Map) return value
  return new Map(
    Array.from(value as Map<unknown, unknown>, ([key, each]) => [key, snapshot(each, levels - 1)]),
  )
}
