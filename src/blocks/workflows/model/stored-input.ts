// A run's input is what its schema returned, perhaps years ago. A schema describes only what it takes, so one that
// converts values may refuse its own result. The starter notes that, and such a run is never judged.
// A starter without the schema stores the input raw, and the worker applies the schema.
import { errorText } from '../../../core/base/error-text.ts'
import { acceptedData } from '../../../core/messages/types/checked-data.ts'
import { checkReceived, isInput } from '../../../core/schemas/received-data.ts'
import type { StandardSchema } from '../../../core/schemas/standard-schema.ts'
import { inputText } from './json-text.ts'
import type { RunUpdate } from './run-record.ts'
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

/** `marks` are for the run's record. An input that the schema converts stays raw, and each replay converts it. */
export async function rawInput(
  schema: StandardSchema,
  text: string,
): Promise<StoredInput & { readonly marks?: RunUpdate['input'] }> {
  try {
    const value = acceptedData(await checkReceived(schema, valueIn(text), { isInput: true }), 'input')
    if (isInput(valueIn(text), value)) return { value, marks: { isRaw: undefined } }
    const parsed = inputText('input', value, Infinity)
    // A schema that only adds or drops fields leaves the stored ones, as in every other run.
    const filled = withDefaults(valueIn(text), value)
    if (isInput(filled, withDefaults(valueIn(parsed), filled))) return { value: filled }
    // The run may pass the converted value to `continueAsNew`.
    const { refusal } = storedInput(schema, parsed)
    return { value, marks: { isUnchecked: refusal === undefined ? undefined : true } }
  } catch (error) {
    return { value: undefined, refusal: errorText(error) }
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
