// Parses CSV and TSV rows. Detects the delimiter and the header, and refuses rows that do not match them.
import { type FileFormat, spansLines } from './file-format.ts'
import { BadLine, maxLineChars } from './lines.ts'
import { type Dialect, RowSplitter, splitRows } from './row-splitter.ts'

/** Items for `map`, and the line on which each begins. */
export interface Numbered {
  readonly items: unknown[]
  readonly lines: number[]
}

const delimiters = [',', ';', '\t', '|']
/** How many lines are examined to detect the delimiter. */
export const sampleLines = 100
const titleAdvice = 'If there are title lines above the header, set skipLines'

/** The row parser for one file. */
export class Table {
  /** The number of lines above the first row of data. */
  readonly top: number
  readonly #format: FileFormat
  readonly #dialect: Dialect
  readonly #splitter: RowSplitter
  /** The number of cells in the first row. */
  readonly #width: number
  readonly #names: readonly string[] | undefined
  /** The template for a row. It has each column as an own property, so that one may be called `__proto__`. */
  readonly #emptyRow: Record<string, string>
  /** The lines of a row that is not complete yet. */
  #open: string[] = []
  #openChars = 0

  /** `sample` holds the first lines of the file after the skipped ones. Throws {@link BadLine}. */
  constructor(format: FileFormat, sample: readonly string[]) {
    const skipped = format.skipLines ?? 0
    // Excel may name the delimiter in a first line such as `sep=;`.
    const named = /^"?sep=(.)"?$/i.exec(sample[0] ?? '')?.[1]
    const lines = sample.slice(named === undefined ? 0 : 1)
    this.top = skipped + sample.length - lines.length
    this.#format = format
    const { quote = '"' } = format
    const delimiter = format.delimiter ?? named ?? (format.format === 'tsv' ? '\t' : undefined)
    this.#dialect =
      delimiter === undefined ? dialectOf(quote, lines, this.top) : { delimiter, quote, space: 'data' }
    this.#splitter = new RowSplitter(this.#dialect)
    const { rows: data, isMalformed } = splitRows(this.#dialect, lines)
    const headerAt = data.findIndex((cells) => !isBlank(cells))
    this.#width = data[headerAt]?.length ?? 0
    this.#emptyRow = {}
    if (format.header === false) return
    if (headerAt < 0 && isMalformed) throw badQuote(this.top)
    if (headerAt < 0 && lines.length >= sampleLines)
      throw new BadLine(this.top, `the header row does not end within the first ${sampleLines} lines`)
    const names = (data[headerAt] ?? []).map((name) => name.trim())
    const duplicate = names.find((name, i) => name !== '' && names.indexOf(name) < i)
    if (duplicate !== undefined) {
      const message = `the header row has the column ${JSON.stringify(duplicate)} twice. Set header to false`
      throw new BadLine(this.top + headerAt, message)
    }
    for (const cells of data.slice(0, headerAt + 1)) this.top += cells.join('').split('\n').length
    this.#names = names
    this.#emptyRow = Object.fromEntries(names.flatMap((name, i) => (isNamed(names, i) ? [[name, '']] : [])))
  }

  /** The rows that these lines complete. `first` is the number of the first line. Throws {@link BadLine}. */
  rows(lines: readonly string[], first: number): Numbered {
    const result: Numbered = { items: [], lines: [] }
    for (const [at, text] of lines.entries()) {
      const line = first + at - this.#open.length
      const row = this.#splitter.add(text)
      if (row === 'malformed') throw badQuote(line)
      if (row === 'open') {
        this.#open.push(text)
        this.#openChars += text.length + 1
        if (!spansLines(this.#format) || this.#openChars > maxLineChars) throw this.#unclosed(line)
        continue
      }
      const cells = this.#widened(row, text)
      if (this.#openChars > 0) this.#open = []
      this.#openChars = 0
      if (isBlank(cells)) continue
      result.items.push(this.#itemOf(cells, line))
      result.lines.push(line)
    }
    return result
  }

  /** Throws if a quote is still open at the end of the input. `next` is the line number after the last line. */
  end(next: number): void {
    if (this.#open.length > 0) throw this.#unclosed(next - this.#open.length)
  }

  /** Splits a row with too few cells again, in case it lacks the space after one of its delimiters. */
  #widened(cells: string[], lastLine: string): string[] {
    if (this.#dialect.space !== 'expected' || cells.length >= this.#width) return cells
    return splitRows({ ...this.#dialect, space: 'optional' }, [...this.#open, lastLine]).rows[0] ?? cells
  }

  /** Converts a row to an object keyed by the header, or leaves it an array if there is no header. */
  #itemOf(cells: string[], line: number): unknown {
    const names = this.#names
    if (names === undefined) return cells
    const row = { ...this.#emptyRow }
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

/** Detects the delimiter: the only one that splits the first row, or else all rows alike. Throws rather than guess. */
function dialectOf(quote: Dialect['quote'], lines: readonly string[], top: number): Dialect {
  const readings = delimiters.map((delimiter) => rowWidths({ delimiter, quote, space: 'data' }, lines))
  const dividing = readings.filter(({ first }) => first > 1)
  const even = dividing.filter(({ first, others }) => others.every((width) => width === first))
  const [found, rival] = even.length > 0 ? even : dividing
  if (found !== undefined && rival !== undefined) {
    const both = [found, rival].map(({ delimiter }) => JSON.stringify(delimiter)).join(' or ')
    throw new BadLine(top, `cannot detect the delimiter, which could be ${both}. Set delimiter`)
  }
  // A delimiter that splits most rows but not the first suggests that the first line is a title.
  const below = readings.find(({ others }) => 2 * others.filter((width) => width > 1).length > others.length)
  if (found === undefined && below !== undefined)
    throw new BadLine(
      top,
      `the header row has one cell, but the rows below have ${JSON.stringify(below.delimiter)} in them. ${titleAdvice}; otherwise set delimiter`,
    )
  if (found === undefined) return { delimiter: ',', quote, space: 'data' }
  return { delimiter: found.delimiter, quote, space: spaceOf(found, quote, lines) }
}

/** The number of cells in the first row, and in each of the others, if the lines are split by this dialect. */
function rowWidths(dialect: Dialect, lines: readonly string[]) {
  const rows = splitRows(dialect, lines).rows.filter((cells) => !isBlank(cells))
  const [first = 0, ...others] = rows.map(({ length }) => length)
  return { delimiter: dialect.delimiter, first, others }
}

/** Detects whether the file has a space after each delimiter, as in `a, b`. The header row decides. */
function spaceOf(plain: ReturnType<typeof rowWidths>, quote: Dialect['quote'], lines: readonly string[]) {
  const { delimiter } = plain
  const head = lines.find((line) => !isBlank(line.split(delimiter))) ?? ''
  const outsideQuotes = quote === false ? [head] : head.split(quote).filter((_, at) => at % 2 === 0)
  const { first, others } = rowWidths({ delimiter, quote, space: 'expected' }, lines)
  if (first !== plain.first || !outsideQuotes.join(quote || '').includes(`${delimiter} `)) return 'data'
  return others.every((width) => width === first) ? 'expected' : 'optional'
}

/** The first column always counts as named, since data frames save their index there without a name. */
function isNamed(names: readonly string[], at: number): boolean {
  return at === 0 || (names[at] ?? '') !== ''
}

function isBlank(cells: readonly string[]): boolean {
  return cells.every((cell) => cell.trim() === '')
}

function badQuote(line: number): BadLine {
  return new BadLine(
    line,
    'a quoted cell has text after its closing quote. If quotes are ordinary text, set quote to false',
  )
}
