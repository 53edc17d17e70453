// The first line of a public call.
import type { Duration } from '../base/duration.ts'
import { durationArgument } from './duration-argument.ts'
import { invalidArgument, refusal } from './errors.ts'
import { refuseFence, unknownIn } from './known-options.ts'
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

/** Throws `invalid-argument` for an option that is not `known`. */
export function checkOptionNames(options: object | undefined, known: readonly string[]): void {
  if (!isKnown(options, known)) refuseUnknown(options as object, known, known)
}

/**
 * As {@link checkOptionNames}, for a call that takes `CallOptions`. Returns the options with each duration in
 * milliseconds: `timeout` becomes `timeoutMs`, and likewise for every other `known` name that ends in `Ms`.
 */
export function callOptions<Options extends object | undefined>(
  options: Options,
  known: readonly string[] = callNames,
): Options {
  if (isKnown(options, known)) return options
  let converted = options as Record<string, unknown>
  const shown = known.map((name) => name.replace(/Ms$/, ''))
  for (const name of shown) {
    const given = converted?.[name] as Duration | undefined
    if (given === undefined || known.includes(name)) continue
    const msMin = name === 'timeout' ? 1 : 0
    const isUnlimited = given === Infinity && name !== 'timeout'
    const ms = isUnlimited ? given : Math.ceil(durationArgument(name, given, msMin))
    const { [name]: _given, ...others } = converted
    others[`${name}Ms`] ??= ms
    converted = Object.setPrototypeOf(others, Object.getPrototypeOf(options))
  }
  if (!isKnown(converted, known)) refuseUnknown(converted, known, shown)
  return converted as Options
}

function isKnown(options: object | undefined, known: readonly string[]): boolean {
  if (options === undefined) return true
  return typeof options === 'object' && options !== null && unknownIn(options, known) === undefined
}

function refuseUnknown(options: object, known: readonly string[], shown: readonly string[]): never {
  const field = typeof options === 'object' ? unknownIn(options, known) : undefined
  if (field === undefined) throw invalidArgument('options', options, 'an object')
  if (field === 'fence') refuseFence(options)
  const names = [...new Set(shown)]
  const text = `${field} is not an option; the options are ${names.join(', ')}${didYouMean(field, names)}`
  throw refusal('invalid-argument', text, { field })
}
