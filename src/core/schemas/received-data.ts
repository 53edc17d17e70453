// A worker checks its own schema, whoever sent the value. But a sender stores what its schema returns, and a schema that
// converts values may refuse its own output, or convert it twice. So the sender marks a value that it has not changed.
import { isDeepStrictEqual } from 'node:util'
import type { SchemaResult, StandardSchema } from './standard-schema.ts'

/** The sender's mark: whether `stored` is still what the caller gave. Always true without a schema. */
export function isInput(given: unknown, stored: unknown): boolean {
  return given === stored || isDeepStrictEqual(given, stored)
}

/** Checks a stored value with the worker's schema. `isMarked` is the sender's {@link isInput}, and absent if unknown. */
export async function checkReceived<Data>(
  schema: StandardSchema<Data>,
  stored: unknown,
  isMarked: boolean | undefined,
): Promise<SchemaResult<Data>> {
  if (isMarked !== true && !keepsTypes(schema)) return { value: stored as Data }
  const result = await schema['~standard'].validate(stored)
  return isMarked === true || result.issues !== undefined ? result : { value: stored as Data }
}

const known = new WeakMap<StandardSchema, boolean>()

/** Whether the schema's JSON Schemas show that it accepts its own output. */
function keepsTypes(schema: StandardSchema): boolean {
  if (!known.has(schema))
    try {
      const [input, output] = (['input', 'output'] as const).map((side) =>
        JSON.stringify(
          schema['~standard'].jsonSchema?.[side]?.({ target: 'draft-2020-12' }),
          withoutPresence,
        ),
      )
      known.set(schema, input !== undefined && input === output)
    } catch {
      // JSON Schema cannot express a conversion.
      known.set(schema, false)
    }
  return known.get(schema) === true
}

/** Defaults and dropped fields change only which fields are present. */
function withoutPresence(name: string, value: unknown): unknown {
  const isPresence =
    (name === 'required' && Array.isArray(value)) || (name === 'additionalProperties' && value === false)
  return isPresence ? undefined : value
}
