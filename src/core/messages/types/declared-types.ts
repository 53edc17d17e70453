// The registry of message types. It stores each version's JSON Schema (its form), and refuses incompatible changes.
import { prefixRange } from '../../base/bytes.ts'
import { jsonBytes, objectFromBytes } from '../../base/json-bytes.ts'
import { isAlthingError, refusal } from '../../contracts/errors.ts'
import type { CallOptions, KeyValue, Store } from '../../contracts/store.ts'
import type { JsonSchema } from '../../schemas/json-schema.ts'
import { keySegment, nameOfSegment } from '../../block/names.ts'
import { compareAndWrite } from '../../block/compare-and-write.ts'
import { readWholeRange } from '../../block/range-pages.ts'
import { commonForm, formOf } from './message-form.ts'
import type { MessageType } from './message-type.ts'

/** Each type has the key `/althing/message-types/NAME`. */
export const messageTypesPrefix = '/althing/message-types/'

interface TypeRecord {
  /** The forms by version. `null` if the schema cannot be converted to JSON Schema. */
  readonly forms: Readonly<Record<string, JsonSchema | null>>
}

/** Registers the type. Throws `conflict`, naming the field, if it is incompatible with the stored declaration. */
export async function declareType(store: Store, type: MessageType, call: CallOptions = {}): Promise<void> {
  const key = typeKey(type.name)
  await compareAndWrite(
    store,
    key,
    (found) => {
      const value = changedDeclaration(type, found)
      return { result: undefined, ...(value === undefined ? {} : { write: { op: 'put', key, value } }) }
    },
    call,
  )
}

type Declaration = Pick<KeyValue, 'key' | 'value'>

/** The value to store, unless `found` already declares the type. Throws like {@link declareType}. */
export function changedDeclaration(
  type: MessageType,
  found: Declaration | undefined,
): Uint8Array | undefined {
  const form = type.schema === undefined ? undefined : formOf(type.schema)
  const before = formsIn(found)
  const forms = { ...before, [type.version]: nextForm(type, before, form) }
  const value = jsonBytes({ forms } satisfies TypeRecord)
  return found !== undefined && Buffer.compare(value, found.value) === 0 ? undefined : value
}

export interface DeclaredType {
  readonly name: string
  readonly versions: readonly DeclaredVersion[]
}

export interface DeclaredVersion {
  readonly version: number
  /** The version's JSON Schema. Absent if its schema cannot be converted to one. */
  readonly form?: JsonSchema
}

/** Lists all declared types, sorted by name. */
export async function declaredTypes(store: Store, call?: CallOptions): Promise<readonly DeclaredType[]> {
  const { kvs } = await readWholeRange(store, prefixRange(messageTypesPrefix), call)
  return kvs.map((kv) => ({
    name: nameOfSegment(kv.key.slice(messageTypesPrefix.length)),
    versions: Object.entries(formsIn(kv)).map(([version, form]) => ({
      version: Number(version),
      ...(form === null ? {} : { form }),
    })),
  }))
}

/** Deletes a declaration, and returns whether it existed. The next process that uses the type declares it again. */
export async function forgetType(store: Store, name: string, call?: CallOptions): Promise<boolean> {
  const [reply] = (await store.txn({ then: [{ op: 'delete', key: typeKey(name) }] }, call)).replies
  return reply?.op === 'delete' && reply.deleted > 0
}

export function typeKey(name: string): string {
  return `${messageTypesPrefix}${keySegment('type', name)}`
}

/** The form to store for this version: merged with the known one. A new version must be able to read the latest. */
function nextForm(
  { name, version, oldest }: MessageType,
  before: TypeRecord['forms'],
  form: JsonSchema | undefined,
): JsonSchema | null {
  const known = Object.hasOwn(before, version) ? before[version] : undefined
  if (known !== undefined)
    return known === null || form === undefined ? (form ?? known) : mergedForm(name, version, known, form)
  const latest = Math.max(0, ...Object.keys(before).map(Number))
  if (latest > 0 && latest < oldest)
    throw refusal(
      'conflict',
      `${name} has messages of version ${latest}, and version ${version} does not read them: add from[${latest}], a function that converts them`,
      { field: `from.${latest}`, type: name, version },
    )
  return form ?? null
}

function mergedForm(type: string, version: number, known: JsonSchema, form: JsonSchema): JsonSchema {
  try {
    return commonForm(known, form)
  } catch (error) {
    if (!isAlthingError(error, 'conflict')) throw error
    throw refusal(
      'conflict',
      `${type} already has a different schema for version ${version}. ${error.message}. Declare it as version ${version + 1}, with from[${version}]`,
      { ...error.details, type, version },
    )
  }
}

function formsIn(found: Declaration | undefined): TypeRecord['forms'] {
  if (found === undefined) return {}
  const { forms } = objectFromBytes<TypeRecord>(found.value) ?? {}
  if (typeof forms === 'object') return forms
  throw refusal('corrupt', `${found.key} does not contain a valid message type declaration`)
}
