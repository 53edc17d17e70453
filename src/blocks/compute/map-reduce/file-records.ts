// The items that a map task reads from its range of a file, and where each came from.
import { errorText } from '../../../core/base/error-text.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { type FileFormat, isTable, spansLines } from './file-format.ts'
import { FileText, type Reader } from './file-text.ts'
import { BadLine, type FileRange, linesOf } from './lines.ts'
import { type Numbered, sampleLines, Table } from './table.ts'

export interface Items {
  readonly items: readonly unknown[]
  /** For an error: `a.csv, line 7`. May have to read the file. */
  placeOf(index: number): Promise<string> | string
}

/** Ranges that adjoin give each record exactly once. Throws `invalid-argument`, with the file and the line. */
export async function* readRecords(
  files: Reader,
  range: FileRange,
  format: FileFormat = {},
): AsyncGenerator<Items> {
  const file = await FileText.open(files, range.path, format)
  const isWhole = !file.isDivisible || spansLines(format)
  // The first range reads it all.
  if (isWhole && range.from > 0) return
  const { from } = range
  const table = isTable(format) ? await tableOf(file, format) : undefined
  const top = table?.top ?? format.skipLines ?? 0
  const skipped = top === 0 ? 0 : top - (await linesBefore(file, from, top))
  const placeOf = async (line: number) => placeIn(file, (await linesBefore(file, from)) + line)
  let next = 0
  try {
    for await (const batch of linesOf(file.read(from, isWhole ? Infinity : range.to))) {
      const lines = next < skipped ? batch.slice(skipped - next) : batch
      next += batch.length
      const first = next - lines.length
      const parsed = format.format === 'jsonl' ? jsonValues(lines, first) : table?.rows(lines, first)
      yield { items: parsed?.items ?? lines, placeOf: (at) => placeOf(parsed?.lines[at] ?? first + at) }
    }
    table?.end(next)
  } catch (error) {
    throw error instanceof BadLine ? refused(await placeOf(error.line), error) : error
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
    throw error instanceof BadLine ? refused(placeIn(file, error.line), error) : error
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

/** The lines of earlier ranges, counted up to `max`. A fault among them is thrown: it comes first in the file. */
async function linesBefore(file: FileText, from: number, max = Infinity): Promise<number> {
  let count = 0
  try {
    for await (const { length } of from === 0 ? [] : linesOf(file.read(0, from))) {
      count += length
      if (count >= max) return max
    }
  } catch (error) {
    throw error instanceof BadLine ? refused(placeIn(file, error.line), error) : error
  }
  return count
}

function placeIn(file: FileText, line: number): string {
  return `${file.path}, line ${line + 1}`
}

function refused(place: string, { message }: BadLine): Error {
  return refusal('invalid-argument', `${place}: ${message}`)
}
