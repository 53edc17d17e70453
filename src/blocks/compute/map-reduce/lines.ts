// Divides input files into byte ranges for map tasks, and cuts their text into lines.
import type { InputFiles } from '../workers/machine.ts'
import { Undecodable } from './file-text.ts'

/** The lines of a file that begin at `from <= offset < to`. */
export interface FileRange {
  readonly path: string
  readonly from: number
  readonly to: number
}

/** Thrown for a line that cannot be parsed. `line` counts from 0, starting where the read began. */
export class BadLine extends Error {
  readonly line: number

  constructor(line: number, message: string) {
    super(message)
    this.line = line
  }
}

export const maxLineChars = 16 * 1024 * 1024
export const maxRanges = 500

/** Divides files into splits of about this size. Small files share a split. */
export function splitFiles(
  files: Awaited<ReturnType<InputFiles['list']>>,
  splitBytes: number,
  staysWhole: (path: string) => boolean = () => false,
): FileRange[][] {
  const splits: FileRange[][] = []
  let bytesLeft = 0
  for (const { path, bytes } of files) {
    for (let from = 0; from < bytes;) {
      if (bytesLeft <= 0 || splits.at(-1)?.length === maxRanges) {
        splits.push([])
        bytesLeft = splitBytes
      }
      const to = staysWhole(path) ? bytes : Math.min(bytes, from + bytesLeft)
      splits.at(-1)?.push({ path, from, to })
      bytesLeft -= to - from
      from = to
    }
  }
  return splits
}

/** Yields batches of lines without their endings (LF, CRLF or CR). Throws {@link BadLine}. */
export async function* linesOf(pieces: AsyncIterable<string>): AsyncGenerator<string[]> {
  let partialLine = ''
  let count = 0
  let followsCr = false
  try {
    for await (const piece of pieces) {
      if (piece === '') continue
      const text: string = followsCr && piece.startsWith('\n') ? piece.slice(1) : piece
      followsCr = text.endsWith('\r')
      const lines = text.split(text.includes('\r') ? /\r\n?|\n/ : '\n')
      lines[0] = partialLine + lines[0]
      partialLine = lines.pop() as string
      if (lines.length > 0) yield lines
      count += lines.length
      if (partialLine.length > maxLineChars)
        throw new BadLine(count, `the line has more than ${maxLineChars} characters`)
    }
  } catch (error) {
    throw error instanceof Undecodable ? new BadLine(count, error.message) : error
  }
  if (partialLine !== '') yield [partialLine]
}
