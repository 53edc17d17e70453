import { InvalidArgumentError } from 'commander'
import { formatDurationMs } from '../core/base/duration.ts'
import { durationArgument } from '../core/contracts/duration-argument.ts'
import { invalidArgument } from '../core/contracts/errors.ts'

/** The number that a text is, or NaN. `Number` takes an empty text, as a variable without a value gives it, for 0. */
export function numberIn(text: string): number {
  return text.trim() === '' ? Number.NaN : Number(text)
}

/** Reads an option's text, or refuses it by the option's name. An option that was not given stays `undefined`. */
export function wholeNumber(field: string, text: string, least?: 0 | 1): number
export function wholeNumber(field: string, text: string | undefined, least?: 0 | 1): number | undefined
export function wholeNumber(field: string, text: string | undefined, least: 0 | 1 = 1): number | undefined {
  if (text === undefined) return undefined
  const value = numberIn(text)
  if (!Number.isSafeInteger(value) || value < least)
    throw invalidArgument(field, text, `a whole number ${least === 0 ? '>= 0' : '> 0'}`)
  return value
}

/** `NAME=VALUE` entries as an object. Throws `invalid-argument`, also where a name is given twice: one of the two would be lost. */
export function entriesIn(field: string, texts: readonly string[]): Readonly<Record<string, string>> {
  const entries = texts.map((text): [string, string] => {
    const sign = text.indexOf('=')
    if (sign <= 0) throw invalidArgument(field, text, 'of the form NAME=VALUE')
    return [text.slice(0, sign), text.slice(sign + 1)]
  })
  requireOnce(
    field,
    entries.map(([name]) => name),
  )
  return Object.fromEntries(entries)
}

/** Of an option that names what is acted on: the last of two values would leave out the first without a word. */
export function once(value: string, former: string | undefined): string {
  if (former === undefined || former === value) return value
  throw new InvalidArgumentError(`It is given twice, before as '${former}': it takes one value.`)
}

export function requireOnce(field: string, names: readonly string[]): void {
  const twice = names.find((name, i) => names.indexOf(name) !== i)
  if (twice !== undefined) throw invalidArgument(field, `${twice} twice`, 'given once for each name')
}

/** Says on stderr how a text in words was read, since a lock or a lease depends on it; not where programs read the output. */
export function durationMs(field: string, text: string, least?: 0 | 1): number
export function durationMs(field: string, text: string | undefined, least?: 0 | 1): number | undefined
export function durationMs(field: string, text: string | undefined, least: 0 | 1 = 1): number | undefined {
  if (text === undefined) return undefined
  const ms = durationArgument(field, text, least)
  if (!/^[\d.]+(ms|[smhd])$/.test(text) && !process.argv.includes('--json'))
    process.stderr.write(`althing: ${field} is read as '${formatDurationMs(ms)}'\n`)
  return ms
}

/** The files of the options `PREFIXcert` and `PREFIXkey`, which go together. Throws `invalid-argument`. */
export function certificateFiles(
  prefix: string,
  certFile: string | undefined,
  keyFile: string | undefined,
): { readonly certFile: string; readonly keyFile: string } | undefined {
  if (certFile === undefined && keyFile === undefined) return undefined
  if (certFile !== undefined && keyFile !== undefined) return { certFile, keyFile }
  throw invalidArgument(`${prefix}key`, keyFile, `given together with ${prefix}cert`)
}
