// The first line of a public call. The setting is read only once an unknown option has turned up.
import type { Duration } from '../base/duration.ts'
import { keeps } from './compatibility.ts'
import { durationArgument } from './duration-argument.ts'
import { invalidArgument, refusal } from './errors.ts'
import {
  assertKnownOptions,
  refuseFence,
  unknownIn,
  warnOfUnknownOptions,
  warnOnce,
} from './known-options.ts'
import { didYouMean } from './no-such-name.ts'
import type { World } from './world.ts'

export type Setting = Pick<World, 'compatibility'>

/** What a call does with an unknown option unless `compatibility` is `'0.5'` or later. */
export type Otherwise = 'ignore' | 'warn' | 'refuse'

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
export function checkOptionNames(
  setting: Setting,
  options: object | undefined,
  known: readonly string[],
  otherwise: Otherwise = 'ignore',
): void {
  if (!isKnown(options, known)) reportUnknown(setting, options as object, known, otherwise, known)
}

/**
 * As {@link checkOptionNames}, for a call that takes `CallOptions`. Returns the options with each duration in
 * milliseconds: `timeout` becomes `timeoutMs`, and likewise for every other `known` name that ends in `Ms`.
 */
export function callOptions<Options extends object | undefined>(
  setting: Setting,
  options: Options,
  known: readonly string[] = callNames,
  otherwise: Otherwise = 'ignore',
): Options {
  if (isKnown(options, known)) return options
  let converted = options as Record<string, unknown>
  const shown = known.map((name) => name.replace(/Ms$/, ''))
  for (const name of shown) {
    const given = converted?.[name] as Duration | undefined
    if (given === undefined || known.includes(name)) continue
    if (otherwise !== 'refuse' && newOption(setting, name, given) === undefined) continue
    const msMin = name === 'timeout' ? 1 : 0
    const isUnlimited = given === Infinity && name !== 'timeout'
    const ms = isUnlimited ? given : Math.ceil(durationArgument(name, given, msMin))
    const { [name]: _given, ...others } = converted
    others[`${name}Ms`] ??= ms
    converted = Object.setPrototypeOf(others, Object.getPrototypeOf(options))
  }
  if (!isKnown(converted, known)) reportUnknown(setting, converted, known, otherwise, shown)
  return converted as Options
}

/** Reads an option that release 0.4 ignored in this call. Without the setting it stays ignored, with a warning. */
export function newOption<Value>(setting: Setting, name: string, given: Value): Value | undefined {
  if (given === undefined || !keeps(setting, 'new-options')) return given
  warnOnce('ALTHING_NO_EFFECT', name, `${name} has no effect here without compatibility: '0.7'`)
  return undefined
}

function isKnown(options: object | undefined, known: readonly string[]): boolean {
  if (options === undefined) return true
  return typeof options === 'object' && options !== null && unknownIn(options, known) === undefined
}

function reportUnknown(
  setting: Setting,
  options: object,
  known: readonly string[],
  otherwise: Otherwise,
  shown: readonly string[],
): void {
  if (keeps(setting, 'unknown-options')) {
    if (otherwise === 'warn') warnOfUnknownOptions(options, known)
    if (otherwise === 'refuse') assertKnownOptions(options, known)
    return
  }
  const field = typeof options === 'object' ? unknownIn(options, known) : undefined
  if (field === undefined) throw invalidArgument('options', options, 'an object')
  if (field === 'fence') refuseFence(options)
  const names = [...new Set(shown.map(currentName))]
  const text = `${field} is not an option; the options are ${names.join(', ')}${didYouMean(field, names)}`
  throw refusal('invalid-argument', text, { field })
}

/** Limits are checked under their older names: `jobsMax` stands for `maxJobs`. */
function currentName(name: string): string {
  if (name === 'most') return 'max'
  return name.replace(/^(.)(.*)Max$/, (_, first: string, rest: string) => `max${first.toUpperCase()}${rest}`)
}
