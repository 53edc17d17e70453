// A misspelt option leaves its default in force, unnoticed. Its value is never shown: it may be a secret.
import { invalidArgument, refusal } from './errors.ts'

const warned = new Set<string>()
const warningsMax = 100

/** Throws `invalid-argument`. */
export function assertKnownOptions(options: object, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null) throw invalidArgument('options', options, 'an object')
  const field = unknownIn(options, known)
  if (field !== undefined) throw refusal('invalid-argument', textOf(field, known), { field })
}

/** For calls that were released without this check: programs that pass more keep working. Warns once of each name. */
export function warnOfUnknownOptions(options: object, known: readonly string[]): void {
  const field = typeof options === 'object' ? unknownIn(options, known) : `a bare ${typeof options}`
  if (field === undefined || warned.has(field) || warned.size >= warningsMax) return
  warned.add(field)
  process.emitWarning(textOf(field, known), { type: 'AlthingWarning', code: 'ALTHING_UNKNOWN_OPTION' })
}

function unknownIn(options: object, known: readonly string[]): string | undefined {
  for (const field in options)
    if (!known.includes(field) && Reflect.get(options, field) !== undefined) return field
  return undefined
}

function textOf(field: string, known: readonly string[]): string {
  return `${field} is not an option; the options are ${known.join(', ')}`
}
