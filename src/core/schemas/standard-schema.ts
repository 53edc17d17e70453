/**
 * A Standard Schema (https://standardschema.dev), as implemented by Zod, Valibot, ArkType and others. If it
 * can be converted to JSON Schema, Althing can also store it.
 */
export interface StandardSchema<Output = unknown> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>
    readonly types?: { readonly input: unknown; readonly output: Output } | undefined
    readonly jsonSchema?:
      | {
          readonly input: (options: JsonSchemaOptions) => unknown
          readonly output?: (options: JsonSchemaOptions) => unknown
        }
      | undefined
  }
}

/** The type of the values that a schema returns. */
export type SchemaOutput<Schema> = Schema extends StandardSchema<infer Output> ? Output : never

/** The type of the values that a schema takes. If the schema does not declare it, that of its output. */
export type SchemaInput<Schema> = Schema extends {
  readonly '~standard': { readonly types?: { readonly input: infer Input } | undefined }
}
  ? unknown extends Input
    ? SchemaOutput<Schema>
    : Input
  : SchemaOutput<Schema>

/** Standard Schemas by name. */
export type NamedSchemas = Readonly<Record<string, StandardSchema>>

interface JsonSchemaOptions {
  /** The JSON Schema dialect to generate, such as `'draft-2020-12'`. */
  readonly target: string
  /** Options specific to the schema library. */
  readonly libraryOptions?: Record<string, unknown>
}

export type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly StandardIssue[] }

export interface StandardIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** A validation error. `path` lists the names and indexes that lead to the value. */
export interface SchemaIssue {
  readonly path: readonly string[]
  readonly message: string
}

export function isStandardSchema(schema: unknown): schema is StandardSchema {
  const isHolder = (typeof schema === 'object' && schema !== null) || typeof schema === 'function'
  if (!isHolder || !('~standard' in schema)) return false
  const standard = schema['~standard'] as Partial<StandardSchema['~standard']> | null
  return standard?.version === 1 && typeof standard.validate === 'function'
}

export function issueFrom({ message, path = [] }: StandardIssue): SchemaIssue {
  return {
    path: path.map((part) => String(typeof part === 'object' ? part.key : part)),
    message,
  }
}
