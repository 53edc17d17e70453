import { types } from 'node:util'

/** Stream state as readable JSON. A value that JSON lacks is tagged with its kind, such as `{ "$set": [1, 2] }`. */
export function stateJson(value: unknown): unknown {
  if (value === undefined || value === null) return null
  if (typeof value === 'bigint') return { $bigint: String(value) }
  if (typeof value === 'number' && !Number.isFinite(value)) return { $number: String(value) }
  if (typeof value !== 'object') return value
  if (Array.isArray(value)) return value.map(stateJson)
  if (value instanceof Map) return { $map: [...value].map(stateJson) }
  if (value instanceof Set) return { $set: [...value].map(stateJson) }
  if (types.isDate(value)) return { $date: value.toJSON() }
  if (value instanceof Uint8Array) return { $bytes: Buffer.from(value).toString('base64') }
  if (value instanceof Error || value instanceof RegExp) return { $text: String(value) }
  const fields = Object.entries(value).filter(([, field]) => field !== undefined)
  return Object.fromEntries(fields.map(([name, field]) => [name, stateJson(field)]))
}
