// Applies a workflow's schema to a stored input at each replay. The input is what the schema returned at the start,
// and a schema that converts values may refuse its own result. The starter notes that, and such a run is never
// checked.
// A starter without the schema stores the input raw, and the worker applies the schema.
import { errorText } from '../../../core/base/error-text.ts'
import { acceptedData } from '../../../core/messages/types/checked-data.ts'
import { checkReceived, isInput } from '../../../core/schemas/received-data.ts'
import type { StandardSchema } from '../../../core/schemas/standard-schema.ts'
import { inputText } from './json-text.ts'
import type { RunUpdate } from './run-record.ts'
import { valueIn } from './values.ts'

export interface StoredInput {
  /** The input to pass to the function. */
  readonly value: unknown
  /** Set if the schema refuses the input: its reason. */
  readonly refusal?: string
  /** True if the schema is asynchronous. It may do I/O, so a replay does not call it. */
  readonly isUnjudged?: true
}

/** Remembers which of the user's schema objects have turned out to be asynchronous. */
const asyncSchemas = new WeakSet<StandardSchema>()

/** Checks the JSON text of an input, and fills in the schema's defaults. */
export function storedInput(schema: StandardSchema, text: string): StoredInput {
  const value = valueIn(text)
  if (asyncSchemas.has(schema)) return { value, isUnjudged: true }
  try {
    const result = schema['~standard'].validate(valueIn(text))
    if (!(result instanceof Promise)) return { value: withDefaults(value, acceptedData(result, 'input')) }
    result.catch(() => {})
    asyncSchemas.add(schema)
    return { value, isUnjudged: true }
  } catch (error) {
    return { value, refusal: errorText(error) }
  }
}

/** Applies the schema to a raw input. `marks` update `record.input`. An input that the schema converts stays raw. */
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
