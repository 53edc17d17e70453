// Parsers for the values of command-line options. Their errors name the option, which is passed as `field`.
import { InvalidArgumentError } from 'commander'
import { formatDurationMs } from '../core/base/duration.ts'
import { durationArgument } from '../core/contracts/duration-argument.ts'
import { invalidArgument } from '../core/contracts/errors.ts'

/** Parses a number, or returns NaN. `Number` alone would read an empty shell variable as 0. */
export function numberIn(text: string): number {
  return text.trim() === '' ? Number.NaN : Number(text)
}

/** Parses an integer of at least `min`. An option that was not given stays `undefined`. */
export function wholeNumber(field: string, text: string, min?: 0 | 1): number
export function wholeNumber(field: string, text: string | undefined, min?: 0 | 1): number | undefined
export function wholeNumber(field: string, text: string | undefined, min: 0 | 1 = 1): number | undefined {
  if (text === undefined) return undefined
  const value = numberIn(text)
  if (!Number.isSafeInteger(value) || value < min)
    throw invalidArgument(field, text, `a whole number ${min === 0 ? '>= 0' : '> 0'}`)
  return value
}

/** Parses `NAME=VALUE` entries. Throws `invalid-argument`, also for a repeated name, which would lose a value. */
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

/** An option parser that refuses a second, different value, which would silently replace the first. */
export function once(value: string, former: string | undefined): string {
  if (former === undefined || former === value) return value
  throw new InvalidArgumentError(`It is given twice, before as '${former}': it takes one value.`)
}

export function requireOnce(field: string, names: readonly string[]): void {
  const twice = names.find((name, i) => names.indexOf(name) !== i)
  if (twice !== undefined) throw invalidArgument(field, `${twice} twice`, 'given once for each name')
}

/** Parses a duration. For a text in words it prints how it was read, except with `--json`: a lease may depend on it. */
export function durationMs(field: string, text: string, min?: 0 | 1): number
export function durationMs(field: string, text: string | undefined, min?: 0 | 1): number | undefined
export function durationMs(field: string, text: string | undefined, min: 0 | 1 = 1): number | undefined {
  if (text === undefined) return undefined
  const ms = durationArgument(field, text, min)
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
