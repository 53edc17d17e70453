import { invalidArgument } from '../../../core/contracts/errors.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'

/** How a map-reduce job parses its input files. Gzip is detected, and lines may end in LF, CRLF or CR. */
export interface FileFormat {
  /**
   * What `map` gets. `'lines'`, the default: each line as a string. `'jsonl'`: each line parsed as JSON. `'csv'` and `'tsv'`: each row as an object of strings, keyed
   * by the header.
   */
  readonly format?: 'lines' | 'jsonl' | 'csv' | 'tsv'
  /** The encoding of files without a byte-order mark, as a `TextDecoder` label such as `'gbk'`. Default: UTF-8. */
  readonly encoding?: string
  /**
   * How to handle bytes that are invalid in the encoding. `'replace'` substitutes U+FFFD, which can merge
   * distinct keys. Default: `'fail'`.
   */
  readonly invalidBytes?: 'fail' | 'replace'
  /** Lines to ignore at the top of each file, such as a title. Default 0. */
  readonly skipLines?: number
  /** The field delimiter. Default for CSV: detected from the file (comma, semicolon, tab or bar). */
  readonly delimiter?: string
  /** Whether the first row names the columns. If false, `map` receives each row as an array. Default: true. */
  readonly header?: boolean
  /** The character around cells, or false if quotes are ordinary text. Default `'"'`. */
  readonly quote?: string | false
  /** Whether cells may contain line breaks. If false, such a cell fails, but tasks can share a file. Default: true. */
  readonly multiline?: boolean
}

const formats = ['lines', 'jsonl', 'csv', 'tsv']
const tableOptions = ['delimiter', 'header', 'quote', 'multiline'] as const
export const formatOptions = ['format', 'encoding', 'invalidBytes', 'skipLines', ...tableOptions]

/** Validates a format, or throws `invalid-argument`. Returns `undefined` for plain lines with no options. */
export function checkedFormat(input: FileFormat): FileFormat | undefined {
  const { format = 'lines', encoding, invalidBytes, skipLines, delimiter, header, quote, multiline } = input
  if (!formats.includes(format)) throw invalidArgument('format', format, "'lines', 'jsonl', 'csv' or 'tsv'")
  if (![undefined, 'fail', 'replace'].includes(invalidBytes))
    throw invalidArgument('invalidBytes', invalidBytes, "'fail' or 'replace'")
  if (skipLines !== undefined) wholeNumber('skipLines', skipLines, 0, 1_000)
  for (const name of tableOptions)
    if (input[name] !== undefined && !isTable(input))
      throw invalidArgument(name, input[name], "left out unless format is 'csv' or 'tsv'")
  for (const name of ['header', 'multiline'] as const)
    if (typeof (input[name] ?? true) !== 'boolean') throw invalidArgument(name, input[name], 'true or false')
  if (quote !== undefined && quote !== false && !isOneCharacter(quote))
    throw invalidArgument('quote', quote, 'one character, or false')
  if (delimiter !== undefined && (!isOneCharacter(delimiter) || delimiter === '"' || delimiter === quote))
    throw invalidArgument('delimiter', delimiter, "one character other than a quote, such as ';'")
  if (format === 'lines' && (encoding ?? invalidBytes ?? skipLines) === undefined) return undefined
  const name = encoding === undefined ? undefined : encodingName(encoding)
  return { format, encoding: name, invalidBytes, skipLines, delimiter, header, quote, multiline }
}

export function isTable({ format }: FileFormat): boolean {
  return format === 'csv' || format === 'tsv'
}

/** Whether a record may span lines. If so, record boundaries can only be found by reading from the top. */
export function spansLines(format: FileFormat): boolean {
  return isTable(format) && format.multiline !== false && format.quote !== false
}

function isOneCharacter(text: unknown): boolean {
  return typeof text === 'string' && /^[^\r\n\ufeff]$/.test(text)
}

function encodingName(label: string): string {
  try {
    return new TextDecoder(label).encoding
  } catch {
    throw invalidArgument('encoding', label, "one that TextDecoder knows, such as 'windows-1252' or 'gbk'")
  }
}
