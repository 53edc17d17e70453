// A worker checks each value against its own schema. But a sender stores what its schema returns, and a schema that
// converts values may refuse its own output, or convert it twice. So the sender marks a value that it has not changed.
import { isDeepStrictEqual } from 'node:util'
import { textHash } from '../base/text-hash.ts'
import type { SchemaResult, StandardSchema } from './standard-schema.ts'

/** The marks that a sender stores beside a value. */
export interface SenderMarks {
  /** True if the value is as the caller gave it, so that no schema has converted it yet. */
  readonly isInput?: true | undefined
  /** Identifies the schema that has accepted the value, if the sender had one. */
  readonly checkedBy?: number | undefined
}

/** Whether `stored` is still what the caller gave. Always true without a schema. */
export function isInput(given: unknown, stored: unknown): boolean {
  return given === stored || isDeepStrictEqual(given, stored)
}

export function senderMarks(
  schema: StandardSchema | undefined,
  given: unknown,
  stored: unknown,
): SenderMarks {
  return { isInput: isInput(given, stored) || undefined, checkedBy: schema && shapeOf(schema) }
}

/** Checks a stored value with the worker's schema. */
export async function checkReceived<Data>(
  schema: StandardSchema<Data>,
  stored: unknown,
  { isInput, checkedBy }: SenderMarks,
): Promise<SchemaResult<Data>> {
  // A second check could only fail over what has changed since: the time, a database, or a class that JSON dropped.
  if (checkedBy === shapeOf(schema) || (isInput !== true && !keepsTypes(schema)))
    return { value: stored as Data }
  const result = await schema['~standard'].validate(stored)
  return isInput === true || result.issues !== undefined ? result : { value: stored as Data }
}

/** This and the next map are caches by the user's schemas. */
const shapes = new WeakMap<StandardSchema, number>()

/** A hash of the schema's JSON Schema, which shows no custom checks. It is 0 for every schema that has none. */
function shapeOf(schema: StandardSchema): number {
  if (!shapes.has(schema))
    try {
      const options = { target: 'draft-2020-12', libraryOptions: { unrepresentable: 'any' } }
      const { input, output } = schema['~standard'].jsonSchema ?? {}
      // A default may be computed, such as the current time.
      const text = JSON.stringify(
        [input?.(options), output?.(options)],
        (name, part: unknown) => name === 'default' || part,
      )
      shapes.set(schema, input === undefined ? 0 : textHash(text))
    } catch {
      shapes.set(schema, 0)
    }
  return shapes.get(schema) as number
}

const acceptsOwnOutput = new WeakMap<StandardSchema, boolean>()

/** Whether the schema's JSON Schemas show that it accepts its own output. */
function keepsTypes(schema: StandardSchema): boolean {
  if (!acceptsOwnOutput.has(schema))
    try {
      const [input, output] = (['input', 'output'] as const).map((side) =>
        JSON.stringify(
          schema['~standard'].jsonSchema?.[side]?.({ target: 'draft-2020-12' }),
          withoutPresence,
        ),
      )
      acceptsOwnOutput.set(schema, input !== undefined && input === output)
    } catch {
      // JSON Schema cannot express a conversion.
      acceptsOwnOutput.set(schema, false)
    }
  return acceptsOwnOutput.get(schema) === true
}

/** Defaults and dropped fields change only which fields are present. */
function withoutPresence(name: string, value: unknown): unknown {
  const isPresence =
    (name === 'required' && Array.isArray(value)) || (name === 'additionalProperties' && value === false)
  return isPresence ? undefined : value
}
