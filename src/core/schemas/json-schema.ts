import { createRequire } from 'node:module'
import type { OutputUnit, Schema, Validator } from '@cfworker/json-schema'
import { errorText } from '../base/error-text.ts'
import { invalidArgument, isAlthingError } from '../contracts/errors.ts'
import type { JsonValue } from '../base/json-value.ts'
import { jsonValue } from './json-value.ts'
import { isRiskyPattern } from './pattern-risk.ts'
import { isStandardSchema, type SchemaIssue, type StandardSchema } from './standard-schema.ts'

/** A JSON Schema (draft 2020-12) for an object. Only local references are allowed. */
export type JsonSchema = Readonly<Record<string, JsonValue>>

const requireHere = createRequire(import.meta.url)

const maxSchemaChars = 65_536
/** Above this product of value and schema lengths, only the first mistake is reported: each may quote the schema. */
const maxReportWork = 16_000_000
const maxMessageChars = 300
const typeNames = ['null', 'boolean', 'object', 'array', 'number', 'integer', 'string']

/** Keywords whose errors only say that a nested value is invalid. The nested error has the reason. */
const wrappers = new Set([
  'properties',
  'patternProperties',
  'items',
  'prefixItems',
  'additionalItems',
  'additionalProperties',
  'unevaluatedProperties',
  '$ref',
  'allOf',
])

/** Call this at start-up: Node.js treats a package as missing for good after a load without free file descriptors. */
export function preloadValidator(): void {
  try {
    validatorOf({}, true)
  } catch {
    // A bundle may lack the package. The first schema reports that.
  }
}

/** Checks values against a stored schema. */
export class JsonSchemaCheck {
  /** Stops at the first mistake. */
  readonly #validator: Validator
  readonly #schema: JsonSchema
  readonly #writeOnly: ReadonlySet<string>

  constructor(schema: JsonSchema) {
    this.#schema = schema
    this.#validator = validatorOf(schema, true)
    const properties = (schema['properties'] ?? {}) as Readonly<Record<string, JsonValue>>
    const isWriteOnly = (name: string) => (properties[name] as JsonSchema | null)?.['writeOnly'] === true
    this.#writeOnly = new Set(Object.keys(properties).filter(isWriteOnly))
  }

  /** Whether the schema marks this key `writeOnly`. Such values are kept as secrets. */
  isSecret(key: string): boolean {
    return this.#writeOnly.has(key)
  }

  issues(values: Readonly<Record<string, JsonValue>>): readonly SchemaIssue[] {
    const quick = this.#validator.validate(values)
    if (quick.valid) return []
    const isShort = JSON.stringify(values).length * JSON.stringify(this.#schema).length <= maxReportWork
    const { errors } = isShort ? validatorOf(this.#schema, false).validate(values) : quick
    const leaves = errors.filter(({ keyword }) => !wrappers.has(keyword))
    return (leaves.length > 0 ? leaves : errors).map(issueOf)
  }
}

function validatorOf(schema: JsonSchema, isQuick: boolean): Validator {
  // The library is loaded with the first schema, since most applications have none.
  const library = requireHere('@cfworker/json-schema') as { readonly Validator: typeof Validator }
  // Every schema is read as draft 2020-12, whatever it declares.
  const { $schema: _draft, ...rules } = schema
  return new library.Validator(rules as Schema, { shortCircuit: isQuick })
}

/** Splits a JSON pointer (RFC 6901), such as `#/a/b`, into its names. */
function pathOf(pointer: string): string[] {
  const parts = pointer.split('/').slice(1)
  return parts.map((part) => decodeURIComponent(part).replaceAll('~1', '/').replaceAll('~0', '~'))
}

function issueOf({ instanceLocation, keyword, error }: OutputUnit): SchemaIssue {
  const path = pathOf(instanceLocation)
  if (keyword === 'required') {
    const missing = /required property "(.*)"/.exec(error)?.[1]
    if (missing !== undefined) return { path: [...path, missing], message: 'it is required' }
  }
  if (keyword === 'false') return { path, message: 'the schema has no such key' }
  return { path, message: error.length > maxMessageChars ? `${error.slice(0, maxMessageChars)}...` : error }
}

/**
 * Returns the JSON Schema to store, converting a Standard Schema. Throws `invalid-argument` if it has unknown types,
 * external references or patterns that may hang, or is too large.
 */
export function jsonSchemaFrom(schema: JsonSchema | StandardSchema): JsonSchema {
  const given = isStandardSchema(schema) ? derived(schema) : schema
  const copy = jsonValue('schema', given)
  if (typeof copy !== 'object' || copy === null || Array.isArray(copy))
    throw invalidArgument('schema', given, 'a JSON Schema of an object')
  const root = copy as JsonSchema
  if (root['type'] !== undefined && root['type'] !== 'object')
    throw invalidArgument(
      'schema.type',
      root['type'],
      "'object': a configuration is a set of keys with values",
    )
  const { length } = JSON.stringify(root)
  if (length > maxSchemaChars)
    throw invalidArgument('schema', `${length} characters`, `at most ${maxSchemaChars}`)
  try {
    checkParts('schema', root, root)
    new JsonSchemaCheck(root).issues({})
  } catch (cause) {
    if (isAlthingError(cause)) throw cause
    throw invalidArgument('schema', errorText(cause), 'a valid JSON Schema')
  }
  return root
}

function derived(schema: StandardSchema): unknown {
  const { jsonSchema, vendor } = schema['~standard']
  if (jsonSchema === undefined)
    throw invalidArgument('schema', vendor, 'a JSON Schema, or a schema that can be converted to one')
  try {
    return jsonSchema.input({ target: 'draft-2020-12' })
  } catch (cause) {
    throw invalidArgument('schema', errorText(cause), 'a schema that JSON Schema can express')
  }
}

/** Below these keywords are the user's own names or plain values, which must not be read as keywords. */
const nameMaps = new Set(['properties', 'patternProperties', '$defs', 'definitions', 'dependentSchemas'])
const plainValues = new Set(['const', 'enum', 'default', 'examples', 'required', 'dependentRequired'])

function checkParts(field: string, part: JsonValue, root: JsonSchema): void {
  if (Array.isArray(part))
    return part.forEach((each: JsonValue, i) => checkParts(`${field}.${i}`, each, root))
  if (typeof part !== 'object' || part === null) return
  for (const [keyword, value] of Object.entries(part as JsonSchema)) {
    const place = `${field}.${keyword}`
    if (plainValues.has(keyword)) continue
    if (keyword === 'patternProperties')
      for (const name of Object.keys(value as JsonSchema)) checkPattern(place, name)
    if (nameMaps.has(keyword)) {
      for (const [name, each] of Object.entries(value as JsonSchema))
        checkParts(`${place}.${name}`, each, root)
      continue
    }
    checkKeyword(place, keyword, value)
    if (keyword === '$ref') checkReference(place, value, root)
    checkParts(place, value, root)
  }
}

function checkKeyword(field: string, keyword: string, value: JsonValue): void {
  if (keyword === 'type') {
    const names: readonly unknown[] = Array.isArray(value) ? value : [value]
    if (!names.every((name) => typeof name === 'string' && typeNames.includes(name)))
      throw invalidArgument(field, value, `one or more of ${typeNames.join(', ')}`)
  }
  if (keyword === 'pattern') checkPattern(field, value)
}

/** Checks that a reference points to a part of the schema itself. */
function checkReference(field: string, value: JsonValue, root: JsonSchema): void {
  const allowed = 'a reference to an existing part of the same schema (#/...)'
  if (typeof value !== 'string' || !/^#(?:\/|$)/.test(value)) throw invalidArgument(field, value, allowed)
  let part: JsonValue | undefined = root
  for (const key of pathOf(value)) {
    const holder: JsonValue = part
    if (typeof holder !== 'object' || holder === null || !Object.hasOwn(holder, key))
      throw invalidArgument(field, value, allowed)
    part = (holder as JsonSchema)[key] as JsonValue
  }
}

function checkPattern(field: string, pattern: JsonValue): void {
  if (typeof pattern !== 'string') throw invalidArgument(field, pattern, 'a regular expression')
  try {
    RegExp(pattern, 'u')
  } catch (cause) {
    throw invalidArgument(field, pattern, `a regular expression (${errorText(cause)})`)
  }
  if (isRiskyPattern(pattern))
    throw invalidArgument(
      field,
      pattern,
      'free of nested repetition and repeated alternatives, which can make matching hang',
    )
}
