// A message is stored as its schema's input, because every reader applies the schema again. A default such as
// a new id or the current time would then differ on each read, so the writer stores it with the input.
import { exactJson, parseExactJson } from '../../base/exact-json.ts'
import type { StandardSchema } from '../../schemas/standard-schema.ts'

type Fields = Record<string, unknown>

/** A value that the schema's output has and its input lacks. */
interface Gap {
  readonly path: readonly string[]
  readonly value: unknown
}

/** Returns the JSON value `input`, plus the defaults that the schema filled into `output`. */
export async function withSchemaDefaults(
  schema: StandardSchema,
  input: unknown,
  output: unknown,
): Promise<unknown> {
  // Gaps with one field name are tested together, so that one check covers a field in all items of a list.
  const gapsByName = new Map<string | undefined, Gap[]>()
  for (const gap of gapsOf(input, output, [])) {
    const name = gap.path.at(-1)
    if (!gapsByName.has(name)) gapsByName.set(name, [])
    gapsByName.get(name)?.push(gap)
  }
  let stored = input
  for (const gaps of gapsByName.values()) {
    // A field that comes out the same whatever goes in is computed by a transform, and is not input.
    if ((await filled(schema, stored, gaps, () => 'althing-probe')) !== undefined) continue
    const kept = await filled(schema, stored, gaps, (value) => parseExactJson(exactJson(value, 'quiet')))
    if (kept !== undefined) stored = kept.data
  }
  return stored
}

function* gapsOf(input: unknown, output: unknown, path: readonly string[]): Generator<Gap> {
  if (input === undefined && output !== undefined) yield { path, value: output }
  if (!isContainer(input) || !isContainer(output)) return
  if (Array.isArray(input) !== Array.isArray(output)) return
  for (const name of Object.keys(output))
    if (name !== '__proto__' && input[name] !== output[name])
      yield* gapsOf(input[name], output[name], [...path, name])
}

function isContainer(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null
}

/** Returns a copy of `input` with the gaps filled, if the schema then reproduces the gaps' original values. */
async function filled(
  schema: StandardSchema,
  input: unknown,
  gaps: readonly Gap[],
  fill: (value: unknown) => unknown,
): Promise<{ readonly data: unknown } | undefined> {
  try {
    const copy = { data: structuredClone(input) }
    for (const { path, value } of gaps) {
      const parent = valueAt(copy, ['data', ...path].slice(0, -1)) as Fields
      parent[path.at(-1) ?? 'data'] = fill(value)
    }
    const result = await schema['~standard'].validate(copy.data)
    if (result.issues !== undefined) return undefined
    return gaps.every(({ path, value }) => isSame(valueAt(result.value, path), value)) ? copy : undefined
  } catch {
    // The default has no JSON form, or the user's transform rejects it as input.
    return undefined
  }
}

function valueAt(root: unknown, path: readonly string[]): unknown {
  return path.reduce((value, name) => (value as Fields | undefined)?.[name], root)
}

function isSame(a: unknown, b: unknown): boolean {
  if (!isContainer(a) || !isContainer(b)) return a === b
  if (a.constructor?.name !== b.constructor?.name) return false
  const names = Object.keys({ ...a, ...b })
  return names.length === 0
    ? exactJson(a, 'quiet') === exactJson(b, 'quiet')
    : names.every((name) => isSame(a[name], b[name]))
}
