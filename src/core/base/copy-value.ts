import { isDate, isPlainObject } from './any-realm.ts'

/** Deeper values may be circular, and stay shared. */
const depthMax = 64
const tooDeep = new RangeError('the value is too deep to copy')

/** Copies arrays, plain objects, dates and buffers. Instances of other classes stay shared. */
export function copyValue<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null) return value
  try {
    return copyObject(value, 0) as Value
  } catch (error) {
    if (error === tooDeep) return value
    throw error
  }
}

function copyObject(value: object, depth: number): object {
  if (depth > depthMax) throw tooDeep
  if (Array.isArray(value))
    return value.map((item: unknown) =>
      typeof item === 'object' && item !== null ? copyObject(item, depth + 1) : item,
    )
  if (!isPlainObject(value))
    return isDate(value) ? new Date(value) : Buffer.isBuffer(value) ? Buffer.from(value) : value
  // Spreading makes `__proto__` an own field, so the assignment below is safe.
  const copy: Record<string, unknown> = { ...value }
  for (const name in copy) {
    const field = copy[name]
    if (typeof field === 'object' && field !== null) copy[name] = copyObject(field, depth + 1)
  }
  return copy
}
