import { StringDecoder } from 'node:string_decoder'
import { decodeText } from '../../../core/base/decode-text.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { InputFiles } from '../workers/machine.ts'

/** The lines of a file that begin at `from <= offset < to`. */
export interface FileRange {
  readonly path: string
  readonly from: number
  readonly to: number
}

type Reader = Pick<InputFiles, 'read'>

const newline = 0x0a
const lineCharsMax = 16 * 1024 * 1024
export const rangesMax = 500

/** Divides files into splits of about this size. Small files share a split. */
export function splitFiles(
  files: Awaited<ReturnType<InputFiles['list']>>,
  splitBytes: number,
): FileRange[][] {
  const splits: FileRange[][] = []
  let room = 0
  for (const { path, bytes } of files) {
    for (let from = 0; from < bytes; ) {
      if (room === 0 || splits.at(-1)?.length === rangesMax) {
        splits.push([])
        room = splitBytes
      }
      const to = Math.min(bytes, from + room)
      splits.at(-1)?.push({ path, from, to })
      room -= to - from
      from = to
    }
  }
  return splits
}

/** Batches of lines without their ends (LF or CRLF). Ranges that adjoin give each line exactly once. */
export async function* readLines(files: Reader, range: FileRange): AsyncGenerator<string[]> {
  let rest = ''
  for await (const piece of readText(files, range)) {
    const text = rest + piece
    const lines = text.split(text.includes('\r') ? /\r?\n/ : '\n')
    rest = lines.pop() as string
    if (rest.length > lineCharsMax)
      throw refusal('too-large', `${range.path} has a line of more than ${lineCharsMax} characters`)
    yield lines
  }
  if (rest !== '') yield [rest]
}

async function* readText(files: Reader, range: FileRange): AsyncGenerator<string> {
  const { path, from } = range
  const head = await headOf(files, path)
  if (head.toString('hex', 0, 2) === '1f8b')
    throw invalidArgument('files', path, 'plain text: unpack this gzip file first')
  if (decodeText(head).encoding === 'UTF-16') {
    // A byte 0x0a need not end a line here, so the first range reads the whole file.
    if (from > 0) return
    const decoder = new TextDecoder(head[0] === 0 || head[0] === 0xfe ? 'utf-16be' : 'utf-16le')
    for await (const bytes of files.read(path, 0)) yield decoder.decode(bytes, { stream: true })
    return
  }
  const decoder = new StringDecoder('utf8')
  const markBytes = head.toString('hex', 0, 3) === 'efbbbf' ? 3 : 0
  for await (const bytes of wholeLines(files, range, markBytes)) yield decoder.write(bytes)
  yield decoder.end()
}

async function* wholeLines(
  files: Reader,
  { path, from, to }: FileRange,
  markBytes: number,
): AsyncGenerator<Uint8Array> {
  let offset = from === 0 ? markBytes : from - 1
  let hasBegun = from === 0
  for await (const bytes of files.read(path, offset)) {
    const start = hasBegun ? 0 : bytes.indexOf(newline) + 1
    hasBegun ||= start > 0
    const last = bytes.indexOf(newline, Math.max(0, to - 1 - offset))
    if (hasBegun) yield bytes.subarray(start, last < 0 ? undefined : last + 1)
    offset += bytes.length
    if (last >= 0 || (!hasBegun && offset >= to)) return
  }
}

async function headOf(files: Reader, path: string): Promise<Buffer> {
  const headBytes = 64
  let head = Buffer.alloc(0)
  for await (const bytes of files.read(path, 0)) {
    head = Buffer.concat([head, bytes.subarray(0, headBytes - head.length)])
    if (head.length === headBytes) break
  }
  return head
}
