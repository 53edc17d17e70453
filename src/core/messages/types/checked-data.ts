import { invalidArgument, refusal } from '../../contracts/errors.ts'
import {
  issueFrom,
  isStandardSchema,
  type NamedSchemas,
  type SchemaResult,
  type StandardSchema,
} from '../../schemas/standard-schema.ts'

/** Validates data, and returns the schema's output. Throws `invalid-argument`, naming the field. */
export async function checkedData<Data>(
  schema: StandardSchema<Data> | undefined,
  data: unknown,
  whole?: string,
): Promise<Data> {
  if (schema === undefined) return data as Data
  return acceptedData(await schema['~standard'].validate(data), whole)
}

/** Like {@link checkedData}, for a schema's result. `whole` names the data in an issue without a path. */
export function acceptedData<Data>(result: SchemaResult<Data>, whole = 'data'): Data {
  if (result.issues === undefined) return result.value
  const issues = result.issues.map(issueFrom)
  const [first] = issues
  const field = first === undefined || first.path.length === 0 ? whole : first.path.join('.')
  throw refusal('invalid-argument', `${field}: ${first?.message ?? 'does not fit the schema'}`, {
    field,
    issues,
  })
}

/** Checks that an option is a Standard Schema. Throws `invalid-argument`. */
export function checkedSchema(field: string, schema: unknown): StandardSchema {
  if (isStandardSchema(schema)) return schema
  throw invalidArgument(field, schema, 'a Standard Schema, such as one of Zod, Valibot or ArkType')
}

/** Checks an option that has a schema for each name. Throws `invalid-argument`. */
export function checkedSchemas(field: string, schemas: NamedSchemas): Map<string, StandardSchema> {
  if (typeof schemas !== 'object' || schemas === null || Array.isArray(schemas) || '~standard' in schemas)
    throw invalidArgument(field, schemas, 'an object with a Standard Schema for each name')
  return new Map(
    Object.entries(schemas).map(([name, each]) => [name, checkedSchema(`${field}.${name}`, each)]),
  )
}
