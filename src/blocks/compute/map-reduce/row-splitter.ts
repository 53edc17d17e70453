export interface Dialect {
  readonly delimiter: string
  readonly quote: string | false
  /**
   * The space that people type after a delimiter. `'data'`: it belongs to the cell. `'optional'`: it is dropped.
   * `'expected'`: it is dropped, and a delimiter without it is text, as in `1,000`, unless a quote adjoins it.
   */
  readonly space: 'data' | 'optional' | 'expected'
}

/** Splits lines into the cells of RFC 4180 rows. It reads each line once, however long a quote stays open. */
export class RowSplitter {
  readonly #dialect: Dialect
  #cells: string[] = []
  /** The text read so far of a cell whose quote is still open. */
  #quoted: string | undefined

  constructor(dialect: Dialect) {
    this.#dialect = dialect
  }

  /** Returns the completed row, `'open'` if it continues on the next line, or `'malformed'` if text follows a quote. */
  add(line: string): string[] | 'open' | 'malformed' {
    const { delimiter, quote, space } = this.#dialect
    if (this.#quoted === undefined) {
      if (space === 'data' && (quote === false || !line.includes(quote))) return line.split(delimiter)
      this.#cells = []
    }
    // Each round reads one cell. A quoted cell that is still open continues from the start of the line.
    for (let at = 0; ;) {
      const textAt = this.#quoted === undefined ? this.#afterOpeningQuote(line, at) : 0
      const end = textAt < 0 ? this.#takePlain(line, at) : this.#takeQuoted(line, textAt)
      if (typeof end === 'string') return end
      if (end === line.length) return this.#cells
      at = end + (space !== 'data' && line[end + 1] === ' ' ? 2 : 1)
    }
  }

  /** The offset after the cell's opening quote, or -1 if the cell is not quoted. */
  #afterOpeningQuote(line: string, from: number): number {
    const { delimiter, quote, space } = this.#dialect
    if (line[from] === quote) return from + 1
    if (delimiter === ' ' || delimiter === '\t') return -1
    let at = from
    while (line[at] === ' ') at++
    if (line[at] !== quote) return -1
    // A quote after leading spaces is ordinary text, unless that would split a quoted cell at a delimiter.
    const closing = this.#closingQuote(line, at + 1)
    const isCell = closing >= 0 && this.#endAfterQuote(line, closing) >= 0
    return isCell && (space !== 'data' || line.slice(at, closing).includes(delimiter)) ? at + 1 : -1
  }

  /** Adds an unquoted cell, and returns the offset of its end. */
  #takePlain(line: string, from: number): number {
    const { delimiter, quote, space } = this.#dialect
    let end = line.indexOf(delimiter, from)
    if (space === 'expected')
      while (end >= 0 && line[end + 1] !== ' ' && line[end + 1] !== quote)
        end = line.indexOf(delimiter, end + 1)
    if (end < 0) end = line.length
    this.#cells.push(line.slice(from, end))
    return end
  }

  #takeQuoted(line: string, from: number): number | 'open' | 'malformed' {
    const quote = this.#dialect.quote as string
    const closing = this.#closingQuote(line, from)
    const part = line.slice(from, closing < 0 ? line.length : closing)
    const text = (this.#quoted ?? '') + (part.includes(quote) ? part.replaceAll(quote + quote, quote) : part)
    this.#quoted = closing < 0 ? `${text}\n` : undefined
    if (closing < 0) return 'open'
    this.#cells.push(text)
    const end = this.#endAfterQuote(line, closing)
    return end < 0 ? 'malformed' : end
  }

  #closingQuote(line: string, from: number): number {
    const quote = this.#dialect.quote as string
    let at = line.indexOf(quote, from)
    while (at >= 0 && line[at + 1] === quote) at = line.indexOf(quote, at + 2)
    return at
  }

  /** The offset at which a quoted cell ends, or -1 if anything but white space precedes the next delimiter. */
  #endAfterQuote(line: string, closing: number): number {
    let at = closing + 1
    for (; at < line.length && line[at] !== this.#dialect.delimiter; at++)
      if (line[at]?.trim() !== '') return -1
    return at
  }
}

/** Splits lines into rows, up to the first malformed one. */
export function splitRows(
  dialect: Dialect,
  lines: readonly string[],
): { rows: string[][]; isMalformed: boolean } {
  const splitter = new RowSplitter(dialect)
  const rows: string[][] = []
  for (const line of lines) {
    const row = splitter.add(line)
    if (row === 'malformed') return { rows, isMalformed: true }
    if (row !== 'open') rows.push(row)
  }
  return { rows, isMalformed: false }
}
