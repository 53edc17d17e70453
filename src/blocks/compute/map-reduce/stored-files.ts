// A job's input from `althing.files`: the caller divides it where its blocks end, and each task reads its share through its worker.
import { grouped } from '../../../core/base/grouped.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { FileService } from '../../files/file-service.ts'
import type { FileInfo } from '../../files/file-types.ts'
import { eachAtOnce } from '../../files/tree-walk.ts'
import type { TaskSpec } from '../records.ts'
import { maxPlaces } from '../task-options.ts'
import type { InputFiles, TaskServices } from '../workers/machine.ts'
import { type FileRange, maxRanges } from './lines.ts'

/** Of one version of a file. */
export interface StoredRange extends FileRange {
  readonly etag: string
}

/** Bytes that lie together. */
export interface StoredBlock extends StoredRange {
  readonly hosts: readonly string[]
  readonly zones: readonly string[]
}

export interface StoredSplit {
  readonly ranges: readonly StoredRange[]
  readonly near: TaskSpec['near']
}

const pieceBytes = 64 * 1024
const maxReadBytes = 4 * 1024 ** 2

/** Of these files, and of all below these directories but the hidden ones. */
export async function storedBlocks(
  files: FileService,
  paths: readonly string[],
  signal: AbortSignal,
): Promise<StoredBlock[]> {
  const found: FileInfo[] = []
  for (const path of paths) {
    const entry = await files.stat(path, { signal })
    if (entry === undefined) throw refusal('not-found', `there is no stored file or directory ${path}`)
    if (entry.kind === 'file') found.push(entry)
    else await addBelow(files, path, found, signal)
  }
  const blocks: StoredBlock[][] = []
  await eachAtOnce(found.entries(), async ([i, { path, etag }]) => {
    blocks[i] = (await files.locate(path, { ifMatch: etag, signal })).map(
      ({ offset, length, hosts, zones }) => ({ path, etag, from: offset, to: offset + length, hosts, zones }),
    )
  })
  return blocks.flat()
}

async function addBelow(
  files: FileService,
  path: string,
  found: FileInfo[],
  signal: AbortSignal,
): Promise<void> {
  let after: string | undefined
  do {
    const { entries, next } = await files.list(path, { after, signal })
    for (const entry of entries.filter(({ name }) => !name.startsWith('.')))
      if (entry.kind === 'file') found.push(entry)
      else await addBelow(files, entry.path, found, signal)
    after = next
  } while (after !== undefined)
}

/** A block that is larger than a split is cut into equal parts. Smaller neighbours share a split, whole. */
export function splitBlocks(blocks: readonly StoredBlock[], splitBytes: number): StoredSplit[] {
  const splits: StoredBlock[][] = []
  let room = 0
  for (const block of blocks) {
    const step = Math.ceil((block.to - block.from) / Math.ceil((block.to - block.from) / splitBytes))
    for (let { from } = block; from < block.to; from += step) {
      const to = Math.min(block.to, from + step)
      if (to - from > room || splits.at(-1)?.length === maxRanges) {
        splits.push([])
        room = splitBytes
      }
      splits.at(-1)?.push({ ...block, from, to })
      room -= to - from
    }
  }
  return splits.map((parts) => {
    const hosts = holdingMost(parts, 'hosts')
    const zones = holdingMost(parts, 'zones')
    return { ranges: joined(parts), near: hosts.length === 0 ? undefined : { hosts, zones } }
  })
}

/** Sorted, so that tasks with the same wish share a line in the scheduler. */
function holdingMost(parts: readonly StoredBlock[], kind: 'hosts' | 'zones'): string[] {
  const shares = parts.flatMap((part) => part[kind].map((name) => ({ name, bytes: part.to - part.from })))
  const held = [...grouped(shares, ({ name }) => name)].map(([name, own]) => ({
    name,
    bytes: own.reduce((sum, { bytes }) => sum + bytes, 0),
  }))
  const most = Math.max(0, ...held.map(({ bytes }) => bytes))
  return held
    .flatMap(({ name, bytes }) => (bytes === most ? [name] : []))
    .sort()
    .slice(0, maxPlaces)
}

function joined(parts: readonly StoredBlock[]): StoredRange[] {
  const ranges: StoredRange[] = []
  for (const { path, etag, from, to } of parts) {
    const last = ranges.at(-1)
    if (last?.path === path && last.to === from) ranges[ranges.length - 1] = { ...last, to }
    else ranges.push({ path, etag, from, to })
  }
  return ranges
}

/** Reads begin small, and again at the end of the range: the start of the file and the end of the last line lie on other nodes. */
export function storedReader(
  services: Pick<TaskServices, 'read'>,
  { etag, from, to }: StoredRange,
): Pick<InputFiles, 'read'> {
  return {
    async *read(path, start) {
      const isWithin = (offset: number): boolean => offset >= from - 1 && offset < to && offset > 0
      const ask = (offset: number) => {
        const wanted = isWithin(offset) ? to - offset : Math.max(pieceBytes, offset - to)
        const length = Math.min(wanted, maxReadBytes)
        const reading = services.read(path, { ifMatch: etag, offset, length })
        // It is awaited in its turn, unless the task leaves first.
        reading.catch(() => {})
        return { reading, length, end: offset + length }
      }
      for (let next = ask(start); ; ) {
        const { reading, length, end } = next
        const bytes = await reading
        const ahead = bytes.length === maxReadBytes && isWithin(end) ? ask(end) : undefined
        for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes)
        if (bytes.length < length) return
        next = ahead ?? ask(end)
      }
    },
  }
}
