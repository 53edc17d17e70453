// Rows of CSV and TSV. Papa Parse cuts the cells; this file finds the delimiter and the header, and refuses rows that do not fit them.
import Papa from 'papaparse'
import { type FileFormat, spansLines } from './file-format.ts'
import { BadLine, lineCharsMax } from './lines.ts'

/** Items for `map`, and the line on which each begins. */
export interface Numbered {
  readonly items: unknown[]
  readonly lines: number[]
}

interface Parsed {
  readonly data: string[][]
  readonly errors: readonly { readonly row: number }[]
}

const delimiters = [',', ';', '\t', '|']
/** Looked at to find the delimiter. */
export const sampleLines = 100
const titleAdvice = 'If a title stands above the header, set skipLines'

/** The shape of one file. */
export class Table {
  /** Lines above the first row of data. */
  readonly top: number
  readonly #format: FileFormat
  readonly #delimiter: string
  readonly #names: readonly string[] | undefined
  /** Own properties, so that a column may be called `__proto__`. */
  readonly #blank: Record<string, string>
  /** The lines of a row that is not complete yet. */
  #open: string[] = []

  /** `sample`: the first lines of the file behind those skipped. Throws {@link BadLine}. */
  constructor(format: FileFormat, sample: readonly string[]) {
    const skipped = format.skipLines ?? 0
    // Excel names the delimiter like this.
    const named = /^"?sep=(.)"?$/i.exec(sample[0] ?? '')?.[1]
    const lines = sample.slice(named === undefined ? 0 : 1)
    this.top = skipped + sample.length - lines.length
    this.#format = format
    this.#delimiter =
      format.delimiter ?? named ?? (format.format === 'tsv' ? '\t' : delimiterOf(format, lines, this.top))
    this.#blank = {}
    if (format.header === false) return
    const { data, errors } = parse(format, this.#delimiter, lines)
    const at = data.findIndex((cells) => !isBlank(cells))
    if (errors.some(({ row }) => row <= at || at < 0)) throw badQuote(this.top)
    if (at < 0 && lines.length >= sampleLines)
      throw new BadLine(this.top, `no header ends within ${sampleLines} lines`)
    const names = (data[at] ?? []).map((name) => name.trim())
    const twice = names.find((name, i) => name !== '' && names.indexOf(name) < i)
    if (twice !== undefined)
      throw new BadLine(this.top + at, `the header names ${JSON.stringify(twice)} twice. Set header to false`)
    for (const cells of data.slice(0, at + 1)) this.top += heightOf(cells)
    this.#names = names
    this.#blank = Object.fromEntries(names.flatMap((name, i) => (isNamed(names, i) ? [[name, '']] : [])))
  }

  /** The rows that these lines complete. `first` is the number of the first line. Throws {@link BadLine}. */
  rows(given: readonly string[], first: number): Numbered {
    const lines = this.#open.concat(given)
    const { data, errors } = parse(this.#format, this.#delimiter, lines)
    const isFlat = data.length === lines.length
    const result: Numbered = { items: [], lines: [] }
    const start = first - this.#open.length
    let line = start
    for (const cells of data.slice(0, errors[0]?.row)) {
      const height = isFlat ? 1 : heightOf(cells)
      if (height > 1 && !spansLines(this.#format)) throw this.#unclosed(line)
      if (!isBlank(cells)) {
        result.items.push(this.#itemOf(cells, line))
        result.lines.push(line)
      }
      line += height
    }
    if (errors.length > 0) throw badQuote(line)
    this.#open = lines.slice(line - start)
    if (this.#open.reduce((chars, { length }) => chars + length + 1, 0) > lineCharsMax)
      throw this.#unclosed(line)
    return result
  }

  /** `next`: the number behind the last line. */
  end(next: number): void {
    if (this.#open.length > 0) throw this.#unclosed(next - this.#open.length)
  }

  #itemOf(cells: string[], line: number): unknown {
    const names = this.#names
    if (names === undefined) return cells
    const row = { ...this.#blank }
    for (let at = 0; at < names.length || at < cells.length; at++) {
      const cell = cells[at]
      if (!isNamed(names, at)) {
        if (cell !== undefined && cell.trim() !== '')
          throw new BadLine(line, `cell ${at + 1} has no name in the header. ${titleAdvice}`)
      } else if (cell === undefined)
        throw new BadLine(line, `the row ends before the column ${JSON.stringify(names[at])}`)
      else row[names[at] as string] = cell
    }
    return row
  }

  #unclosed(line: number): BadLine {
    const advice = spansLines(this.#format) ? '' : '. If cells have line breaks, leave out multiline'
    return new BadLine(line, `a quote is not closed${advice}`)
  }
}

/** Only whole rows: one with an open quote is left out. */
function parse({ quote = '"' }: FileFormat, delimiter: string, lines: readonly string[]): Parsed {
  const quoting = quote === false ? { fastMode: true } : { quoteChar: quote }
  const text = lines.length === 0 ? '' : `${lines.join('\n')}\n`
  return new Papa.Parser({ ...quoting, delimiter, newline: '\n' }).parse(text, 0, true) as Parsed
}

/** The one that divides the first row, or else the one that divides all rows alike. Nothing is guessed. */
function delimiterOf(format: FileFormat, lines: readonly string[], top: number): string {
  const readingOf = (delimiter: string) => {
    const { data, errors } = parse(format, delimiter, lines)
    const rows = data.slice(0, errors[0]?.row).filter((cells) => !isBlank(cells))
    const [first = 0, ...others] = rows.map(({ length }) => length)
    return { delimiter, first, others }
  }
  const readings = delimiters.map(readingOf)
  const dividing = readings.filter(({ first }) => first > 1)
  const even = dividing.filter(({ first, others }) => others.every((width) => width === first))
  const [found, rival] = even.length > 0 ? even : dividing
  if (found !== undefined && rival !== undefined) {
    const both = [found, rival].map(({ delimiter }) => JSON.stringify(delimiter)).join(' or ')
    throw new BadLine(top, `the delimiter could be ${both}. Set delimiter`)
  }
  const below = readings.find(({ others }) => 2 * others.filter((width) => width > 1).length > others.length)
  if (found === undefined && below !== undefined)
    throw new BadLine(
      top,
      `it has one cell, but the rows below have ${JSON.stringify(below.delimiter)} in them. ${titleAdvice}; otherwise set delimiter`,
    )
  if (found === undefined) return ','
  // People type a space behind each delimiter.
  const spaced = readingOf(`${found.delimiter} `)
  const isSpaced = [spaced.first, ...spaced.others].every((width) => width === found.first)
  return isSpaced ? spaced.delimiter : found.delimiter
}

/** Data frames save their index in a first column without a name. */
function isNamed(names: readonly string[], at: number): boolean {
  return at === 0 || (names[at] ?? '') !== ''
}

function isBlank(cells: readonly string[]): boolean {
  return cells.every((cell) => cell.trim() === '')
}

function heightOf(cells: readonly string[]): number {
  return cells.join('').split('\n').length
}

function badQuote(line: number): BadLine {
  return new BadLine(
    line,
    'a quoted cell goes on behind its quote. If quotes are ordinary text, set quote to false',
  )
}
