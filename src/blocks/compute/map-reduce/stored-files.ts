// Job input from `althing.files`. The caller splits it at block boundaries, and each task reads through its worker.
import { refusal } from '../../../core/contracts/errors.ts'
import type { FileService } from '../../files/file-service.ts'
import type { EntryInfo, FileInfo } from '../../files/file-types.ts'
import { eachAtOnce } from '../../files/tree-walk.ts'
import type { TaskSpec } from '../records.ts'
import { maxPlaces } from '../task-options.ts'
import type { InputFiles, TaskServices } from '../workers/machine.ts'
import { type FileRange, maxRanges } from './lines.ts'

/** A byte range of one version of a file. */
export interface StoredRange extends FileRange {
  readonly etag: string
}

/** A range that is stored in one piece, with the hosts and zones that hold it. */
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

/** Locates the blocks of the given files, and of all files below the given directories except hidden ones. */
export async function storedBlocks(
  files: FileService,
  paths: readonly string[],
  signal: AbortSignal,
): Promise<StoredBlock[]> {
  const found: FileInfo[] = []
  const add = async (entry: EntryInfo): Promise<void> => {
    if (entry.kind === 'file') return void found.push(entry)
    for await (const child of files.list(entry.path, { signal }))
      if (!child.name.startsWith('.')) await add(child)
  }
  for (const path of paths) {
    const entry = await files.stat(path, { signal })
    if (entry === undefined) throw refusal('not-found', `there is no stored file or directory ${path}`)
    await add(entry)
  }
  const blocks: StoredBlock[][] = []
  await eachAtOnce(found.entries(), async ([i, { path, etag }]) => {
    blocks[i] = (await files.locate(path, { ifMatch: etag, signal })).map(
      ({ offset, length, hosts, zones }) => ({ path, etag, from: offset, to: offset + length, hosts, zones }),
    )
  })
  return blocks.flat()
}

/** Groups blocks into splits. A large block is cut into equal parts; small neighbours share a split, uncut. */
export function splitBlocks(blocks: readonly StoredBlock[], splitBytes: number): StoredSplit[] {
  const splits: StoredBlock[][] = []
  let bytesLeft = 0
  for (const block of blocks) {
    const step = Math.ceil((block.to - block.from) / Math.ceil((block.to - block.from) / splitBytes))
    for (let { from } = block; from < block.to; from += step) {
      const to = Math.min(block.to, from + step)
      if (to - from > bytesLeft || splits.at(-1)?.length === maxRanges) {
        splits.push([])
        bytesLeft = splitBytes
      }
      splits.at(-1)?.push({ ...block, from, to })
      bytesLeft -= to - from
    }
  }
  return splits.map((parts) => {
    const hosts = holdingMost(parts, 'hosts')
    const zones = holdingMost(parts, 'zones')
    return { ranges: joined(parts), near: hosts.length === 0 ? undefined : { hosts, zones } }
  })
}

/** The hosts or zones that hold the most bytes. Sorted, so that like tasks share a wait queue in the scheduler. */
function holdingMost(parts: readonly StoredBlock[], kind: 'hosts' | 'zones'): string[] {
  const bytesHeld = new Map<string, number>()
  for (const part of parts)
    for (const name of part[kind]) bytesHeld.set(name, (bytesHeld.get(name) ?? 0) + part.to - part.from)
  const maxBytes = Math.max(0, ...bytesHeld.values())
  const names = [...bytesHeld.keys()].filter((name) => bytesHeld.get(name) === maxBytes)
  return names.sort().slice(0, maxPlaces)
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

// Reads a file for one task, through its worker. Its own range is read in large requests, one ahead. The file's head
// and the end of the last line are read in small ones, since they are probably on other machines.
export function storedReader(
  services: Pick<TaskServices, 'read'>,
  { etag, from, to }: StoredRange,
): Pick<InputFiles, 'read'> {
  return {
    async *read(path, start) {
      const isWithin = (offset: number): boolean => offset >= from - 1 && offset < to && offset > 0
      const startRead = (offset: number) => {
        const wanted = isWithin(offset) ? to - offset : Math.max(pieceBytes, offset - to)
        const length = Math.min(wanted, maxReadBytes)
        const reading = services.read(path, { ifMatch: etag, offset, length })
        // The read is awaited later, unless the task stops first.
        reading.catch(() => {})
        return { reading, length, end: offset + length }
      }
      for (let next = startRead(start); ;) {
        const { reading, length, end } = next
        const bytes = await reading
        const ahead = bytes.length === maxReadBytes && isWithin(end) ? startRead(end) : undefined
        for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes)
        if (bytes.length < length) return
        next = ahead ?? startRead(end)
      }
    },
  }
}
