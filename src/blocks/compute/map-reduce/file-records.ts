// Parses a map task's byte range of an input file into records, and remembers their line numbers for errors.
import { errorText } from '../../../core/base/error-text.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { type FileFormat, isTable, spansLines } from './file-format.ts'
import { FileText, type Reader } from './file-text.ts'
import { BadLine, type FileRange, linesOf } from './lines.ts'
import { type Numbered, sampleLines, Table } from './table.ts'

export interface Items {
  readonly items: readonly unknown[]
  /** Describes where an item came from, such as `a.csv, line 7`. May have to read the file. */
  placeOf(index: number): Promise<string> | string
}

// Yields batches of the range's records. Adjacent ranges yield each record exactly once. Throws `invalid-argument`,
// naming the file and the line.
export async function* readRecords(
  files: Reader,
  range: FileRange,
  format: FileFormat = {},
): AsyncGenerator<Items> {
  const file = await FileText.open(files, range.path, format)
  const isWhole = !file.isDivisible || spansLines(format)
  // A file that cannot be split is read in full by its first range.
  if (isWhole && range.from > 0) return
  const { from } = range
  const table = isTable(format) ? await tableOf(file, format) : undefined
  const headerLines = table?.top ?? format.skipLines ?? 0
  // Skip the header lines that fall within this range.
  const skipped = headerLines === 0 ? 0 : headerLines - (await linesBefore(file, from, headerLines))
  const placeOf = async (line: number) => placeIn(file, (await linesBefore(file, from)) + line)
  let linesRead = 0
  try {
    for await (const batch of linesOf(file.read(from, isWhole ? Infinity : range.to))) {
      const lines = linesRead < skipped ? batch.slice(skipped - linesRead) : batch
      linesRead += batch.length
      const first = linesRead - lines.length
      const parsed = format.format === 'jsonl' ? jsonValues(lines, first) : table?.rows(lines, first)
      yield { items: parsed?.items ?? lines, placeOf: (at) => placeOf(parsed?.lines[at] ?? first + at) }
    }
    table?.end(linesRead)
  } catch (error) {
    throw error instanceof BadLine ? badLineError(await placeOf(error.line), error) : error
  }
}

async function tableOf(file: FileText, format: FileFormat): Promise<Table> {
  const { skipLines = 0 } = format
  let lines: string[] = []
  try {
    for await (const batch of linesOf(file.read(0, Infinity))) {
      lines = lines.concat(batch)
      if (lines.length >= skipLines + sampleLines) break
    }
    return new Table(format, lines.slice(skipLines, skipLines + sampleLines))
  } catch (error) {
    throw error instanceof BadLine ? badLineError(placeIn(file, error.line), error) : error
  }
}

function jsonValues(lines: readonly string[], first: number): Numbered {
  const result: Numbered = { items: [], lines: [] }
  for (const [at, line] of lines.entries()) {
    // This also drops the byte-order mark of a file that was appended to another.
    const text = line.trim()
    if (text === '') continue
    try {
      result.items.push(parseExactJson(text, 'shared'))
    } catch (error) {
      throw new BadLine(first + at, `the line is not one complete JSON value: ${errorText(error)}`)
    }
    result.lines.push(first + at)
  }
  return result
}

/** Counts the lines before offset `from`, up to `max`. Throws for a bad line there, as it comes first in the file. */
async function linesBefore(file: FileText, from: number, max = Infinity): Promise<number> {
  let count = 0
  try {
    for await (const { length } of from === 0 ? [] : linesOf(file.read(0, from))) {
      count += length
      if (count >= max) return max
    }
  } catch (error) {
    throw error instanceof BadLine ? badLineError(placeIn(file, error.line), error) : error
  }
  return count
}

function placeIn(file: FileText, line: number): string {
  return `${file.path}, line ${line + 1}`
}

function badLineError(place: string, { message }: BadLine): Error {
  return refusal('invalid-argument', `${place}: ${message}`)
}
