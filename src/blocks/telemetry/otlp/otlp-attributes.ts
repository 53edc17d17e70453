// Converts the attributes of spans, logs and counters to and from OTLP, OpenTelemetry's protocol.
import type { AttributeValue } from '../../../core/contracts/tracing.ts'
import { bounded, textOf } from '../../../core/metrics/plain-fields.ts'
import type { OtlpAttribute, OtlpValue, SentAttribute } from './otlp-messages.ts'

/** The limits for received attributes. Anything beyond them is cut off. */
const maxAttributes = 128
const maxKey = 256

export type Attributes = Readonly<Record<string, AttributeValue>>

/** Leaves out `null` and `undefined`, and turns values of unsupported types into text. */
export function toOtlpAttributes(attributes: Readonly<Record<string, unknown>>): SentAttribute[] {
  return Object.entries(attributes)
    .filter(([, value]) => value !== undefined && value !== null)
    .map(([key, value]) => ({ key, value: toOtlpValue(value) }))
}

function toOtlpValue(value: unknown): NonNullable<SentAttribute['value']> {
  if (typeof value === 'boolean') return { boolValue: value }
  if (typeof value !== 'number') return { stringValue: textOf(value) }
  return Number.isSafeInteger(value) ? { intValue: value } : { doubleValue: value }
}

export function fromOtlpAttributes(attributes: readonly OtlpAttribute[]): Attributes {
  const entries: [string, AttributeValue][] = []
  for (const { key, value } of attributes) {
    if (entries.length === maxAttributes) break
    const plain = fromOtlpValue(value)
    if (key !== '' && plain !== undefined) entries.push([key.slice(0, maxKey), plain])
  }
  return Object.fromEntries(entries)
}

/** Converts a value. Lists and maps become JSON, bytes become Base64, and an empty value becomes `undefined`. */
export function fromOtlpValue(value: OtlpValue | undefined): AttributeValue | undefined {
  const plain = plainValue(value)
  if (plain === undefined || typeof plain === 'boolean' || Number.isFinite(plain))
    return plain as AttributeValue
  return bounded(typeof plain === 'object' ? JSON.stringify(plain) : String(plain))
}

function plainValue(value: OtlpValue | undefined): unknown {
  if (value === undefined) return undefined
  const { stringValue, boolValue, intValue, doubleValue, arrayValue, kvlistValue, bytesValue } = value
  if (arrayValue !== undefined) return arrayValue.values.map(plainValue)
  if (kvlistValue !== undefined)
    return Object.fromEntries(kvlistValue.values.map((entry) => [entry.key, plainValue(entry.value)]))
  if (bytesValue !== undefined) return Buffer.from(bytesValue).toString('base64')
  return stringValue ?? boolValue ?? intValue ?? doubleValue
}
