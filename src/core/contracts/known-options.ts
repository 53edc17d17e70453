// Checks option names, since a misspelt one would silently keep its default. Errors never show a value: it may be
// secret. Each public call does this itself, because the wrapper that traces methods does not know which argument has
// the options.
import type { Duration } from '../base/duration.ts'
import { durationArgument } from './duration-argument.ts'
import { invalidArgument, refusal } from './errors.ts'
import { didYouMean } from './no-such-name.ts'

/** The fields of `CallOptions`, `WriteOptions` and `ReadOptions`, once {@link callOptions} has converted them. */
export const callNames: readonly string[] = ['signal', 'timeoutMs']
export const writeNames: readonly string[] = ['fence', ...callNames]
export const readNames: readonly string[] = [
  'consistency',
  'maxStalenessMs',
  'session',
  'quorum',
  'replaces',
  ...callNames,
]

/** The subjects that were warned about, by code, so that one kind of warning cannot crowd out the others. */
const warned = new Map<string, Set<string>>()
const maxWarnings = 100

/** Throws `invalid-argument` for an option that is not `known`. The message lists the `shown` names. */
export function assertKnownOptions(options: object, known: readonly string[], shown = known): void {
  if (typeof options !== 'object' || options === null) throw invalidArgument('options', options, 'an object')
  const field = unknownIn(options, known)
  if (field === undefined) return
  if (field === 'fence') refuseFence(options)
  const names = [...new Set(shown)]
  const text = `${field} is not an option; the options are ${names.join(', ')}${didYouMean(field, names)}`
  throw refusal('invalid-argument', text, { field })
}

/**
 * Checks the names of a call's options, and returns them with each duration in milliseconds: `timeout` becomes
 * `timeoutMs`, and likewise for every other `known` name that ends in `Ms`.
 */
export function callOptions<Options extends object | undefined>(
  options: Options,
  known: readonly string[] = callNames,
): Options {
  if (options === undefined || isKnown(options, known)) return options
  let converted = options as Record<string, unknown>
  const shown = known.map((name) => name.replace(/Ms$/, ''))
  for (const name of shown) {
    const given = converted?.[name] as Duration | undefined
    if (given === undefined || known.includes(name)) continue
    const minMs = name === 'timeout' ? 1 : 0
    const isUnlimited = given === Infinity && name !== 'timeout'
    const ms = isUnlimited ? given : Math.ceil(durationArgument(name, given, minMs))
    const { [name]: _given, ...others } = converted
    others[`${name}Ms`] ??= ms
    converted = Object.setPrototypeOf(others, Object.getPrototypeOf(options))
  }
  assertKnownOptions(converted, known, shown)
  return converted as Options
}

/** Reads the option `replace` of a definition. Throws `invalid-argument`. */
export function replaces(options: { readonly replace?: boolean }): boolean {
  const replace = options?.replace ?? false
  if (typeof replace !== 'boolean') throw invalidArgument('replace', replace, 'true or false')
  return replace
}

/** Refuses an option that similar calls honour, but this one cannot. Throws `invalid-argument`. */
export function refuseOption(call: string, options: object | undefined, name = 'transaction'): void {
  if ((options as Record<string, unknown> | undefined)?.[name] === undefined) return
  const reason =
    name === 'transaction' ? ': it would take effect even if your SQL transaction rolled back' : ''
  throw refusal('invalid-argument', `${call} cannot take the option ${name}${reason}`, { field: name })
}

/** Warns once about each of these options that is set, although it has no effect in this case. */
export function warnOfNoEffect<Options>(
  options: Options,
  names: readonly (keyof Options & string)[],
  when: string,
): void {
  for (const name of names)
    if ((options[name] ?? false) !== false)
      warnOnce('ALTHING_NO_EFFECT', name + when, `the option ${name} has no effect ${when}`)
}

/** Refuses a fence on a write that cannot check it, since its caller would believe that it is safe. */
export function refuseFence(options: object): void {
  if ((options as { fence?: unknown } | undefined)?.fence === undefined) return
  throw refusal('invalid-argument', 'this call cannot check a fencing token: remove the fence option', {
    field: 'fence',
  })
}

/** Emits a process warning, once for each code and subject. */
export function warnOnce(code: string, subject: string, text: string): void {
  const subjects = warned.get(code) ?? new Set()
  if (subjects.has(subject) || subjects.size >= maxWarnings) return
  warned.set(code, subjects.add(subject))
  globalThis.process?.emitWarning(text, { type: 'AlthingWarning', code })
}

/** Resets the warnings, for test files that share a process. */
export function forgetWarnings(): void {
  warned.clear()
}

/** Returns the first option that is set and not `known`. */
export function unknownIn(options: object, known: readonly string[]): string | undefined {
  for (const field in options)
    if (!known.includes(field) && Reflect.get(options, field) !== undefined) return field
  return undefined
}

function isKnown(options: object, known: readonly string[]): boolean {
  return typeof options === 'object' && options !== null && unknownIn(options, known) === undefined
}
