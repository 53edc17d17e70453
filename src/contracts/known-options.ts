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

/** For calls that were released without this check: programs that pass more keep working. Warns once of each name, but refuses a `fence`. */
export function warnOfUnknownOptions(options: object, known: readonly string[]): void {
  const field = typeof options === 'object' ? unknownIn(options, known) : `a bare ${typeof options}`
  if (field === undefined) return
  // Its caller would believe that the write is safe.
  if (!known.includes('fence') && (options as { fence?: unknown }).fence !== undefined)
    throw refusal('invalid-argument', textOf('fence', known), { field: 'fence' })
  warnOnce('ALTHING_UNKNOWN_OPTION', field, textOf(field, known))
}

/** A process warning, once for each code and subject. */
export function warnOnce(code: string, subject: string, text: string): void {
  const id = `${code} ${subject}`
  if (warned.has(id) || warned.size >= warningsMax) return
  warned.add(id)
  globalThis.process?.emitWarning(text, { type: 'AlthingWarning', code })
}

function unknownIn(options: object, known: readonly string[]): string | undefined {
  for (const field in options)
    if (!known.includes(field) && Reflect.get(options, field) !== undefined) return field
  return undefined
}

function textOf(field: string, known: readonly string[]): string {
  return `${field} is not an option; the options are ${known.join(', ')}`
}
