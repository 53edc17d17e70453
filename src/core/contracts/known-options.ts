// A misspelt option leaves its default in force, unnoticed. Its value is never shown: it may be a secret.
import { invalidArgument, refusal } from './errors.ts'

/** The subjects by code, so that one kind of warning cannot crowd out the others. */
const warned = new Map<string, Set<string>>()
const warningsMax = 100

/** Throws `invalid-argument`. */
export function assertKnownOptions(options: object, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null) throw invalidArgument('options', options, 'an object')
  const field = unknownIn(options, known)
  if (field !== undefined) throw refusal('invalid-argument', textOf(field, known), { field })
}

/** Reads the option `replace` of a definition. Throws `invalid-argument`. */
export function replaces(options: { readonly replace?: boolean }): boolean {
  const replace = options?.replace ?? false
  if (typeof replace !== 'boolean') throw invalidArgument('replace', replace, 'true or false')
  return replace
}

/** For an option that similar calls honour, and this one cannot. Throws `invalid-argument`. */
export function refuseOption(call: string, options: object | undefined, name = 'transaction'): void {
  if ((options as Record<string, unknown> | undefined)?.[name] === undefined) return
  const reason =
    name === 'transaction' ? ': it would take effect even if your SQL transaction rolled back' : ''
  throw refusal('invalid-argument', `${call} cannot take the option ${name}${reason}`, { field: name })
}

/** For valid options that do nothing in this case. Warns once of each that is set and not `false`. */
export function warnOfNoEffect<Options>(
  options: Options,
  names: readonly (keyof Options & string)[],
  when: string,
): void {
  for (const name of names)
    if ((options[name] ?? false) !== false)
      warnOnce('ALTHING_NO_EFFECT', name + when, `the option ${name} has no effect ${when}`)
}

/** For a write that cannot check a fence: its caller would believe that it is safe. Throws `invalid-argument`. */
export function refuseFence(options: object): void {
  if ((options as { fence?: unknown } | undefined)?.fence === undefined) return
  throw refusal('invalid-argument', 'this call cannot check a fencing token: remove the fence option', {
    field: 'fence',
  })
}

/** A process warning, once for each code and subject. */
export function warnOnce(code: string, subject: string, text: string): void {
  const subjects = warned.get(code) ?? new Set()
  if (subjects.has(subject) || subjects.size >= warningsMax) return
  warned.set(code, subjects.add(subject))
  globalThis.process?.emitWarning(text, { type: 'AlthingWarning', code })
}

/** For test files that share a process. */
export function forgetWarnings(): void {
  warned.clear()
}

export function unknownIn(options: object, known: readonly string[]): string | undefined {
  for (const field in options)
    if (!known.includes(field) && Reflect.get(options, field) !== undefined) return field
  return undefined
}

function textOf(field: string, known: readonly string[]): string {
  return `${field} is not an option; the options are ${known.join(', ')}`
}
