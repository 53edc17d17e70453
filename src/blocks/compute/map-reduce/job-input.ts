// Validates the input of a map-reduce job, and divides it into splits: one for each map task.
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { FileService } from '../../files/file-service.ts'
import type { InputFiles } from '../workers/machine.ts'
import type { ChunkWriter } from './chunks.ts'
import { checkedFormat, type FileFormat, spansLines, formatOptions } from './file-format.ts'
import { splitFiles } from './lines.ts'
import { snapshot } from '../../../core/base/snapshot.ts'
import { type Split, withFormat } from './step.ts'
import { splitBlocks, storedBlocks, type StoredSplit } from './stored-files.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'

/** A job's input: `files` at one path on all workers, `stored` paths in `althing.files`, or iterable JSON values. */
export type JobInput =
  | ({ readonly files: string | readonly string[] } & FileFormat)
  | ({ readonly stored: string | readonly string[] } & FileFormat)
  | Iterable<unknown>
  | AsyncIterable<unknown>

const mebibyte = 1024 ** 2
const maxSplitBytes = 64 * mebibyte
/** Aim for enough map tasks that losing one costs little. */
const splitsWanted = 16
/** The input of each reduce task lists a segment from every split, which limits their number. */
const maxSplits = 2_000

export function checkInput(input: JobInput): void {
  const isObject = typeof input === 'object' && input !== null
  if (isObject && (Symbol.iterator in input || Symbol.asyncIterator in input)) return
  if (isObject && !('files' in input && 'stored' in input)) {
    assertKnownOptions(input, ['files', 'stored', ...formatOptions])
    const paths = 'stored' in input ? input.stored : input.files
    if ([paths].flat().every((path) => typeof path === 'string')) return void checkedFormat(input)
  }
  const allowed = "{ files: ['a.txt'] }, { stored: ['/logs'] }, an array, an async iterable or a data set"
  throw invalidArgument('input', input, allowed)
}

export async function fileSplits(
  files: InputFiles,
  paths: readonly string[],
  splitBytes: number | undefined,
  { format, inputs = 1 }: { readonly format?: FileFormat; readonly inputs?: number } = {},
): Promise<Split[]> {
  const inputFiles = (await Promise.all(paths.map((path) => files.list(path)))).flat()
  const total = inputFiles.reduce((sum, { bytes }) => sum + bytes, 0)
  // Workers detect gzip from the content. Checking the name here only avoids tasks that would have nothing to read.
  const staysWhole = (path: string): boolean => spansLines(format ?? {}) || path.endsWith('.gz')
  return splitFiles(inputFiles, splitBytesFor(total, splitBytes, inputs), staysWhole).map((ranges) =>
    withFormat({ kind: 'lines', ranges }, format),
  )
}

export async function storedSplits(
  files: FileService,
  paths: readonly string[],
  splitBytes: number | undefined,
  signal: AbortSignal,
): Promise<StoredSplit[]> {
  const blocks = await storedBlocks(files, paths, signal)
  const total = blocks.reduce((sum, { from, to }) => sum + to - from, 0)
  return splitBlocks(blocks, splitBytesFor(total, splitBytes))
}

export function checkSplitCount(count: number, splitSize: unknown): void {
  if (count > maxSplits)
    throw invalidArgument(
      'splitSize',
      splitSize,
      `larger: this size creates ${count} map tasks, but at most ${maxSplits} are allowed`,
    )
}

function splitBytesFor(total: number, given: number | undefined, inputs = 1): number {
  // The inputs of a join share the wanted number of splits.
  const wanted = Math.max(splitsWanted / 2, Math.ceil(splitsWanted / inputs))
  const bytes = given ?? Math.min(maxSplitBytes, Math.max(mebibyte, Math.ceil(total / wanted)))
  // Check before creating the splits, since too many could exhaust memory.
  checkSplitCount(Math.ceil(total / bytes), given)
  return bytes
}

// Stores an iterable's values on the caller's disk, so that a lost task can read them again. The total size is
// unknown, so each split is larger than the one before.
export async function valueSplits(
  values: Iterable<unknown> | AsyncIterable<unknown>,
  writer: ChunkWriter,
  splitBytes: number | undefined,
  signal: AbortSignal,
): Promise<Split[]> {
  const splits: Split[] = []
  const cut = async (): Promise<void> => {
    const segments = await writer.cut()
    if (segments.length > 0) splits.push({ kind: 'values', segments })
  }
  for await (const value of values) {
    signal.throwIfAborted()
    writer.add(0, snapshot(value))
    if (!writer.isFull) continue
    await writer.flush()
    if (writer.chars >= (splitBytes ?? Math.min(maxSplitBytes, mebibyte * (1 + splits.length)))) await cut()
  }
  await cut()
  await writer.stored()
  return splits
}
