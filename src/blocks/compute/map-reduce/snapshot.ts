import { types } from 'node:util'

/** Deeper values are left as they are, so JSON reports a cycle. */
const depthMax = 8

/** Values are written later than they are emitted, and the user's code may change them meanwhile. Copies plain objects and collections. */
export function snapshot(value: unknown, depth = 0): unknown {
  if (typeof value !== 'object' || value === null || depth === depthMax) return value
  if (Array.isArray(value)) return value.map((each) => snapshot(each, depth + 1))
  if ('toJSON' in value)
    return types.isDate(value) ? new Date(value) : Buffer.isBuffer(value) ? Buffer.from(value) : value
  if (Object.getPrototypeOf(value) !== Object.prototype) return copyOfCollection(value, depth)
  const copy: Record<string, unknown> = { ...value }
  for (const name in copy) if (typeof copy[name] === 'object') copy[name] = snapshot(copy[name], depth + 1)
  return copy
}

/** Keys and members keep their identity, which `combine` may rely on. */
function copyOfCollection(value: object, depth: number): object {
  if (types.isTypedArray(value)) return value.slice()
  if (value.constructor === Set) return new Set(value as Set<unknown>)
  if (value.constructor !== Map) return value
  return new Map(
    Array.from(value as Map<unknown, unknown>, ([key, each]) => [key, snapshot(each, depth + 1)]),
  )
}
