import { inspect } from 'node:util'
import { isError } from '../base/any-realm.ts'
import { failureText } from '../base/failure-text.ts'
import { maskedByName, maskedText } from '../base/masking.ts'
import type { AttributeValue } from '../contracts/tracing.ts'

const maxText = 4_096

/** Masks a text, and cuts it short enough to export. */
export function bounded(text: string): string {
  return maskedText(text.slice(0, maxText))
}

/** Converts log fields or span attributes for export. Anything but a string, number or boolean becomes text. */
export function plainFields(fields: Readonly<Record<string, unknown>>): Record<string, AttributeValue> {
  return Object.fromEntries(
    Object.entries(fields)
      .filter(([, value]) => value !== undefined && value !== null)
      .map(([name, value]) => [name, plainValue(name, value)]),
  )
}

export function plainValue(name: string, value: unknown): AttributeValue {
  if (typeof value === 'boolean' || (typeof value === 'number' && Number.isFinite(value))) return value
  return maskedByName(name, bounded(textOf(value)))
}

export function textOf(value: unknown): string {
  if (typeof value === 'string') return value
  if (isError(value)) return failureText(value)
  if (typeof value !== 'object') return String(value)
  try {
    return JSON.stringify(value, readable) ?? String(value)
  } catch {
    return inspect(value, { breakLength: Infinity })
  }
}

/** JSON writes errors, maps and sets as `{}`, and throws at a bigint. */
function readable(_: string, value: unknown): unknown {
  if (isError(value)) return failureText(value)
  if (value instanceof Map || value instanceof Set) return [...value]
  return typeof value === 'bigint' ? String(value) : value
}
