import { isDate, isPlainObject } from './any-realm.ts'
import { markedCollection, markOfCollection } from './marked-json.ts'

/** Deeper values may be circular, and stay shared. */
const maxDepth = 64
const tooDeep = new RangeError('the value is too deep to copy')

/** Copies arrays, plain objects, dates, buffers and collections. Instances of other classes stay shared. */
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
  if (depth > maxDepth) throw tooDeep
  if (Array.isArray(value))
    return value.map((item: unknown) =>
      typeof item === 'object' && item !== null ? copyObject(item, depth + 1) : item,
    )
  if (!isPlainObject(value)) return copyInstance(value, depth)
  // Spreading makes `__proto__` an own field, so the assignment below is safe.
  const copy: Record<string, unknown> = { ...value }
  for (const name in copy) {
    const field = copy[name]
    if (typeof field === 'object' && field !== null) copy[name] = copyObject(field, depth + 1)
  }
  return copy
}

function copyInstance(value: object, depth: number): object {
  if (isDate(value)) return new Date(value)
  if (Buffer.isBuffer(value)) return Buffer.from(value)
  // A subclass has a name of its own.
  const { length } = markOfCollection(value.constructor?.name)
  if (length === 0 || !(Symbol.iterator in value)) return value
  return markedCollection(length, copyObject([...(value as Iterable<unknown>)], depth) as unknown[])
}
