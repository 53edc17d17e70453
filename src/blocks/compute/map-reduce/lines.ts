import type { InputFiles } from '../workers/machine.ts'
import { Undecodable } from './file-text.ts'

/** The lines of a file that begin at `from <= offset < to`. */
export interface FileRange {
  readonly path: string
  readonly from: number
  readonly to: number
}

/** Its line is counted from 0, and from where the reading began. */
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
  let room = 0
  for (const { path, bytes } of files) {
    for (let from = 0; from < bytes; ) {
      if (room <= 0 || splits.at(-1)?.length === maxRanges) {
        splits.push([])
        room = splitBytes
      }
      const to = staysWhole(path) ? bytes : Math.min(bytes, from + room)
      splits.at(-1)?.push({ path, from, to })
      room -= to - from
      from = to
    }
  }
  return splits
}

/** Batches of lines without their ends: LF, CRLF or CR. Throws {@link BadLine}. */
export async function* linesOf(pieces: AsyncIterable<string>): AsyncGenerator<string[]> {
  let rest = ''
  let count = 0
  let followsCr = false
  try {
    for await (const piece of pieces) {
      if (piece === '') continue
      const text: string = followsCr && piece.startsWith('\n') ? piece.slice(1) : piece
      followsCr = text.endsWith('\r')
      const lines = text.split(text.includes('\r') ? /\r\n?|\n/ : '\n')
      lines[0] = rest + lines[0]
      rest = lines.pop() as string
      if (lines.length > 0) yield lines
      count += lines.length
      if (rest.length > maxLineChars)
        throw new BadLine(count, `the line has more than ${maxLineChars} characters`)
    }
  } catch (error) {
    throw error instanceof Undecodable ? new BadLine(count, error.message) : error
  }
  if (rest !== '') yield [rest]
}
