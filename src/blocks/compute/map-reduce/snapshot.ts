/** Deeper values are left as they are, so JSON reports a cycle. */
const depthMax = 8

/** Values are written later than they are emitted, and the user's code may change them meanwhile. Copies arrays and plain objects. */
export function snapshot(value: unknown, depth = 0): unknown {
  if (typeof value !== 'object' || value === null || depth === depthMax) return value
  if (Array.isArray(value)) return value.map((each) => snapshot(each, depth + 1))
  if (Object.getPrototypeOf(value) !== Object.prototype || 'toJSON' in value) return value
  const copy: Record<string, unknown> = { ...value }
  for (const name in copy) if (typeof copy[name] === 'object') copy[name] = snapshot(copy[name], depth + 1)
  return copy
}
