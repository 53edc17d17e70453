// A run's input is what its schema returned, perhaps years ago. A schema describes only what it takes, so one that
// converts values may refuse its own result. The starter notes that, and such a run is never judged.
import { errorText } from '../../../core/base/error-text.ts'
import { acceptedData } from '../../../core/messages/types/checked-data.ts'
import type { StandardSchema } from '../../../core/schemas/standard-schema.ts'
import { valueIn } from './values.ts'

export interface StoredInput {
  /** For the function. */
  readonly value: unknown
  /** Why the schema refuses it. */
  readonly refusal?: string
  /** The schema is asynchronous. It may do I/O, so no replay asks it. */
  readonly isUnjudged?: true
}

const asynchronous = new WeakSet<StandardSchema>()

/** `text` is JSON. */
export function storedInput(schema: StandardSchema, text: string): StoredInput {
  const value = valueIn(text)
  if (asynchronous.has(schema)) return { value, isUnjudged: true }
  try {
    const result = schema['~standard'].validate(valueIn(text))
    if (!(result instanceof Promise)) return { value: withDefaults(value, acceptedData(result, 'input')) }
    result.catch(() => {})
    asynchronous.add(schema)
    return { value, isUnjudged: true }
  } catch (error) {
    return { value, refusal: errorText(error) }
  }
}

/** Takes only missing fields from the schema's result, so that no value is converted twice. */
function withDefaults(stored: unknown, parsed: unknown): unknown {
  if (stored === undefined) return parsed
  if (!isContainer(stored) || !isContainer(parsed) || Array.isArray(stored) !== Array.isArray(parsed))
    return stored
  for (const [field, value] of Object.entries(parsed))
    if (Object.hasOwn(stored, field)) stored[field] = withDefaults(stored[field], value)
    else if (!Array.isArray(stored) && field !== '__proto__') stored[field] = value
  return stored
}

function isContainer(value: unknown): value is Record<string, unknown> {
  return (
    Array.isArray(value) || (value instanceof Object && Object.getPrototypeOf(value) === Object.prototype)
  )
}
