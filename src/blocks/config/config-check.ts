// Validates the merged values of a configuration against its stored JSON Schema and the caller's own schema.
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import { type MergedValues, mergeLayers } from './config-document.ts'
import { type ConfigRecord, emptyVersion, globalScope, type StoredVersion } from './config-record.ts'
import { JsonSchemaCheck } from '../../core/schemas/json-schema.ts'
import type { JsonValue } from '../../core/base/json-value.ts'
import type { SecretBox } from './secret-box.ts'
import { issueFrom, type SchemaIssue, type StandardSchema } from '../../core/schemas/standard-schema.ts'

/** Merged values, with the secrets decrypted for which this process has a master key. */
export interface OpenedValues {
  readonly values: Readonly<Record<string, JsonValue>>
  /** The keys that are missing from `values`, because this process cannot decrypt them. */
  readonly sealed: readonly string[]
  /** The keys of all secrets, decrypted or not. */
  readonly secrets: ReadonlySet<string>
}

/** Decrypts the secrets it can. Throws `corrupt` for one that was encrypted for another scope, instance or key. */
export function openValues(merged: MergedValues, box: SecretBox): OpenedValues {
  const values: [string, JsonValue][] = []
  const sealed: string[] = []
  const secrets = new Set<string>()
  for (const [key, { stored, place }] of merged) {
    if ('value' in stored) {
      values.push([key, stored.value])
      continue
    }
    secrets.add(key)
    if (box.canOpen(stored.secret)) values.push([key, box.open(place, stored.secret)])
    else sealed.push(key)
  }
  return { values: Object.fromEntries(values), sealed, secrets }
}

/** Names the service or instance in error messages. */
interface ViewName {
  readonly service: string
  readonly instance?: string
}

/** An `invalid-argument` error that names the first bad field and lists the issues. It never quotes a secret. */
export function refusedBySchema(
  name: ViewName,
  issues: readonly SchemaIssue[],
  secrets: ReadonlySet<string>,
): AlthingError {
  // The details list 50 issues, and the message names the first five.
  const safeIssues = issues.slice(0, 50).map(({ path, message }) => {
    const [key = ''] = path
    return {
      field: path.join('.').slice(0, 300),
      message: secrets.has(key) ? 'the secret does not fit its schema' : message,
    }
  })
  const [first] = safeIssues
  const scope = name.service === globalScope ? 'the global layer' : name.service
  const where = name.instance === undefined ? scope : `${scope} at instance ${name.instance}`
  const text = safeIssues
    .slice(0, 5)
    .map(({ field, message }) => (field === '' ? message : `${field}: ${message}`))
  return refusal('invalid-argument', `refused by the schema of ${where}: ${text.join('; ')}`, {
    ...(first === undefined ? {} : { field: first.field }),
    ...name,
    issues: safeIssues,
  })
}

/** The violations of the stored schema, except in secrets that this process cannot decrypt. */
export function storedSchemaIssues(check: JsonSchemaCheck, opened: OpenedValues): readonly SchemaIssue[] {
  return check.issues(opened.values).filter(({ path }) => !opened.sealed.includes(path[0] ?? ''))
}

/** Runs a Standard Schema. Returns the values with its defaults and conversions applied, or its issues. */
export async function standardResult<Output>(
  schema: StandardSchema<Output>,
  opened: OpenedValues,
): Promise<{ readonly value: Output } | { readonly issues: readonly SchemaIssue[] }> {
  const result = await schema['~standard'].validate(structuredClone(opened.values))
  if (result.issues === undefined) return { value: result.value }
  return { issues: result.issues.map(issueFrom) }
}

export interface ViewChecks {
  readonly box: SecretBox
  /** The schema that the writer passed, if any. */
  readonly schema?: StandardSchema | undefined
}

// Throws `invalid-argument` if the merged values of the service, or of an instance with overrides, violate the stored
// schema or the writer's. Checks them with both the stable and the staged global version.
export async function assertServiceFits(
  service: string,
  version: StoredVersion,
  storedSchema: ConfigRecord['schema'],
  global: ConfigRecord | undefined,
  checks: ViewChecks,
): Promise<void> {
  const check = storedSchema === undefined ? undefined : new JsonSchemaCheck(storedSchema)
  if (check === undefined && checks.schema === undefined) return
  const globalVersions = [global?.stable ?? emptyVersion]
  if (global?.staged !== undefined) globalVersions.push(global.staged.version)
  for (const shared of globalVersions) {
    for (const instance of [undefined, ...Object.keys(version.instances)]) {
      const merged = mergeLayers({ global: globalScope, service }, shared, version, instance)
      await assertFits({ service, instance }, merged, check, checks)
    }
  }
}

/** Throws `invalid-argument` if the global layer on its own violates its stored schema or the writer's. */
export async function assertGlobalFits(
  version: StoredVersion,
  storedSchema: ConfigRecord['schema'],
  checks: ViewChecks,
): Promise<void> {
  const check = storedSchema === undefined ? undefined : new JsonSchemaCheck(storedSchema)
  const merged = mergeLayers({ global: globalScope, service: globalScope }, version, emptyVersion, undefined)
  await assertFits({ service: globalScope }, merged, check, checks)
}

async function assertFits(
  name: ViewName,
  merged: MergedValues,
  check: JsonSchemaCheck | undefined,
  { box, schema }: ViewChecks,
): Promise<void> {
  const opened = openValues(merged, box)
  const issues = check === undefined ? [] : storedSchemaIssues(check, opened)
  if (issues.length > 0) throw refusedBySchema(name, issues, opened.secrets)
  if (schema === undefined) return
  const result = await standardResult(schema, opened)
  if (!('issues' in result)) return
  const visibleIssues = result.issues.filter(({ path }) => !opened.sealed.includes(path[0] ?? ''))
  if (visibleIssues.length > 0) throw refusedBySchema(name, visibleIssues, opened.secrets)
}
