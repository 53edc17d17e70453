// Checks whether two JSON Schemas (forms) of one message version are compatible, and merges them.
import type { JsonValue } from '../../base/json-value.ts'
import { type AlthingError, refusal } from '../../contracts/errors.ts'
import type { JsonSchema } from '../../schemas/json-schema.ts'
import { equalJson } from '../../schemas/json-value.ts'
import type { StandardSchema } from '../../schemas/standard-schema.ts'

type Part = JsonValue | undefined

/** Keywords that do not affect which data are valid. */
const annotations = new Set([
  '$schema',
  '$id',
  '$comment',
  'id',
  'title',
  'description',
  'default',
  'examples',
  'deprecated',
  'readOnly',
  'writeOnly',
])
/** Keywords that hold a schema, or a list of schemas. */
const subschemaKeywords = new Set(['items', 'additionalProperties', 'prefixItems', 'anyOf', 'oneOf', 'allOf'])

/** Returns the JSON Schema of a schema's input, or `undefined` if its library cannot produce one. */
export function formOf(schema: StandardSchema): JsonSchema | undefined {
  try {
    const form = schema['~standard'].jsonSchema?.input({
      target: 'draft-2020-12',
      // With this option, zod treats a date as any value, so the other fields are still compared.
      libraryOptions: { unrepresentable: 'any' },
    })
    return form === undefined ? undefined : (JSON.parse(JSON.stringify(form)) as JsonSchema)
  } catch {
    return undefined
  }
}

/** Merges two forms, which may differ only in optional fields. Otherwise throws `conflict`, naming the field. */
export function commonForm(known: JsonSchema, declared: JsonSchema, field = ''): JsonSchema {
  const common: Record<string, JsonValue> = {}
  for (const keyword of new Set([...Object.keys(known), ...Object.keys(declared)])) {
    const part = commonKeyword(known, declared, field, keyword)
    if (part !== undefined) common[keyword] = part
  }
  return common
}

function commonKeyword(known: JsonSchema, declared: JsonSchema, field: string, keyword: string): Part {
  const before = ownField(known, keyword)
  const now = ownField(declared, keyword)
  // `required` is compared in `commonFields`.
  if (annotations.has(keyword) || keyword === 'required') return now ?? before
  if (keyword === 'properties') return commonFields(known, declared, field)
  if (keyword === '$defs') return commonDefinitions(before, now, field)
  if (subschemaKeywords.has(keyword)) return commonPart(before, now, field, keyword)
  return samePart(before, now, field, keyword)
}

/** Merges the `properties` of two forms. A field that only one has must be optional, and allowed by the other. */
function commonFields(known: JsonSchema, declared: JsonSchema, field: string): JsonSchema {
  const before = objectOf(known['properties'])
  const now = objectOf(declared['properties'])
  const names = new Set([...Object.keys(before), ...Object.keys(now)])
  return Object.fromEntries(
    [...names].map((name) => {
      const place = field === '' ? name : `${field}.${name}`
      const old = ownField(before, name)
      const given = ownField(now, name)
      const wasRequired = requires(known, name)
      const isRequired = requires(declared, name)
      if (old !== undefined && given !== undefined) {
        if (wasRequired && !isRequired)
          throw incompatible(place, 'the field was required, and is now optional')
        if (isRequired && !wasRequired)
          throw incompatible(place, 'the field was optional, and is now required')
        return [name, commonPart(old, given, place, 'form') as JsonValue]
      }
      const change = given === undefined ? 'the field was removed' : 'the field was added'
      if (wasRequired || isRequired) throw incompatible(place, `${change}, but it is required`)
      const other = given === undefined ? declared : known
      if (other['additionalProperties'] === false)
        throw incompatible(place, `${change}, and the other schema allows no further fields`)
      return [name, (given ?? old) as JsonValue]
    }),
  )
}

function commonDefinitions(before: Part, now: Part, field: string): JsonSchema {
  const known = objectOf(before)
  const declared = objectOf(now)
  const shared = Object.keys(known).filter((name) => Object.hasOwn(declared, name))
  const common = shared.map((name) => [name, commonPart(known[name], declared[name], field, name)])
  return { ...known, ...declared, ...(Object.fromEntries(common) as JsonSchema) }
}

function commonPart(before: Part, now: Part, field: string, keyword: string): Part {
  if (isObject(before) && isObject(now)) return commonForm(before, now, field)
  if (Array.isArray(before) && Array.isArray(now) && before.length === now.length)
    return before.map((each: JsonValue, i) => commonPart(each, now[i] as Part, field, keyword) as JsonValue)
  return samePart(before, now, field, keyword)
}

function samePart(before: Part, now: Part, field: string, keyword: string): Part {
  const isSame = (a: JsonValue, b: JsonValue): boolean =>
    keyword === 'const' ? equalJson(a, b) : equalJson(sorted(a), sorted(b))
  if (before !== undefined && now !== undefined && isSame(before, now)) return now
  throw incompatible(field, `its ${keyword} was ${shown(before)}, and is now ${shown(now)}`)
}

/** Sorts a list, since the order of `enum` and `type` means nothing. */
function sorted(value: JsonValue): JsonValue {
  return Array.isArray(value) ? value.map((each) => JSON.stringify(each)).toSorted() : value
}

function incompatible(field: string, reason: string): AlthingError {
  return refusal('conflict', `${field === '' ? 'data' : field}: ${reason}`, { field: field || 'data' })
}

function shown(part: Part): string {
  const text = part === undefined ? 'not given' : JSON.stringify(part)
  return text.length > 80 ? `${text.slice(0, 77)}...` : text
}

function requires(form: JsonSchema, name: string): boolean {
  const names = form['required']
  return Array.isArray(names) && names.includes(name)
}

function ownField(object: JsonSchema, name: string): Part {
  return Object.hasOwn(object, name) ? object[name] : undefined
}

function objectOf(part: Part): JsonSchema {
  return isObject(part) ? part : {}
}

function isObject(part: Part): part is JsonSchema {
  return typeof part === 'object' && part !== null && !Array.isArray(part)
}
