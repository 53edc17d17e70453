// Reads the write-ahead log at startup: checks every segment, rebuilds the groups' logs, and cuts off a torn tail.
import { asBuffer } from '../../core/base/bytes.ts'
import { withClosing } from '../../core/base/ending-with.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { Disk, DiskFile, Logger } from '../../core/contracts/world.ts'
import type { SnapshotMeta } from '../../protocols/raft/types.ts'
import { replaceFile } from '../../core/contracts/replace-file.ts'
import { corruptFile, inFile } from './failure-latch.ts'
import type { StorageIdentity } from './identity.ts'
import type { GroupId } from '../replication/group-id.ts'
import { type Item, readItems } from './items.ts'
import { type GroupImage, NodeImage } from './node-image.ts'
import { isZero, recordHeaderBytes } from './record.ts'
import { listSegments, segmentPath } from './segment-files.ts'
import {
  decodeMark,
  decodeSeal,
  decodeSegmentHeader,
  encodeSeal,
  previousCrcOffset,
  recordsOffset,
  sealOffset,
  type SegmentHeader,
} from './segment-header.ts'
import { type ScanEnd, scanRecords } from './segment-scan.ts'

/** What is remembered of a segment, to decide when it can be removed. */
export interface SegmentSummary {
  readonly sequence: number
  /** The highest entry index in the segment, for each group that has entries in it. */
  readonly indexMax: Map<GroupId, number>
}

/** What the segments of a folder hold, and where the next record goes. */
export interface RecoveredLog {
  readonly image: NodeImage
  /** The segments, oldest first. The last one is being written. */
  readonly segments: readonly SegmentSummary[]
  /** The size of the last segment's file. */
  readonly sizeBytes: number
  readonly endOffset: number
  /** The checksum of the last record, which the next one continues. */
  readonly crc: number
}

type UsableEnd = Exclude<ScanEnd, { kind: 'corrupt' }>

interface ScannedSegment {
  readonly header: SegmentHeader
  readonly end: UsableEnd
  readonly summary: SegmentSummary
}

/**
 * Reads every segment, oldest first. A torn end of the last one is backed up and cut off. Any other damage throws
 * `corrupt`. Nothing is written until all segments have been checked.
 */
export async function recoverLog(
  disk: Disk,
  directory: string,
  identity: StorageIdentity,
  logger: Logger,
): Promise<RecoveredLog | undefined> {
  const sequences = await listSegments(disk, directory)
  if (sequences.length === 0) return undefined
  const segments: ScannedSegment[] = []
  const image = new NodeImage()
  let lastBytes: Buffer = Buffer.alloc(0)
  for (const [position, sequence] of sequences.entries()) {
    const path = segmentPath(directory, sequence)
    const { bytes, header } = await readSegmentFile(disk, path, sequence, identity)
    lastBytes = bytes
    checkFollows(path, header, segments.at(-1))
    const isLast = position === sequences.length - 1
    const summaries = segments.map(({ summary }) => summary)
    const segment = replaySegment(path, bytes, header, image, summaries)
    checkEnd(path, segment, isLast)
    checkSeal(path, bytes, segment.end, isLast)
    segments.push(segment)
  }
  const last = segments.at(-1) as ScannedSegment
  // Rewrite the seal even if one was read, since it may be only in the page cache. See `renewSegment`.
  const finished = segments.at(-2)
  if (finished !== undefined) await sealSegment(disk, directory, finished)
  if (last.end.kind === 'torn') await cutTail(disk, directory, last, lastBytes, logger)
  return {
    image,
    segments: segments.map(({ summary }) => summary),
    sizeBytes: last.header.sizeBytes,
    endOffset: last.end.offset,
    crc: last.end.crc,
  }
}

/** Aligns a group's log with its snapshot, or throws `corrupt`. Returns whether a reset must be written to the log. */
export function joinSnapshot(
  directory: string,
  recovered: RecoveredLog,
  group: GroupId,
  snapshot: SnapshotMeta | undefined,
): boolean {
  const image = recovered.image.groups.get(group) as GroupImage
  const joined = image.log.join(snapshot)
  if (typeof joined !== 'string') return joined.dropped
  const oldest = recovered.segments[0] as SegmentSummary
  const path = segmentPath(directory, oldest.sequence)
  throw corruptFile(path, 0, `group ${group} is missing data that precedes this segment: ${joined}`)
}

/** Reads a segment's header, and its bytes up to the mark, after which it holds only zeros. */
async function readSegmentFile(
  disk: Disk,
  path: string,
  sequence: number,
  identity: StorageIdentity,
): Promise<{ readonly bytes: Buffer; readonly header: SegmentHeader }> {
  const file = await disk.open(path)
  try {
    const size = await file.size()
    const head = asBuffer(await file.read(0, recordsOffset))
    const header = checkHeader(path, head, size, sequence, identity)
    const end = Math.min(decodeMark(head) ?? size, size)
    return { bytes: asBuffer(await file.read(0, end)), header }
  } finally {
    await file.close()
  }
}

function checkHeader(
  path: string,
  bytes: Buffer,
  size: number,
  sequence: number,
  identity: StorageIdentity,
): SegmentHeader {
  const header = inFile(path, 0, () => decodeSegmentHeader(bytes))
  if (typeof header === 'string') throw corruptFile(path, 0, header)
  if (header.sequence !== sequence) {
    throw corruptFile(path, 0, `its header says it is segment ${header.sequence}`)
  }
  if (size !== header.sizeBytes) {
    throw corruptFile(path, size, `the file should have ${header.sizeBytes} bytes`)
  }
  if (header.clusterId !== identity.clusterId || header.nodeId !== identity.nodeId) {
    throw refusal(
      'conflict',
      `${path} belongs to node ${header.nodeId} of cluster "${header.clusterId}", the folder to node ${identity.nodeId} of ` +
        `cluster "${identity.clusterId}"`,
    )
  }
  return header
}

function checkFollows(path: string, header: SegmentHeader, previous: ScannedSegment | undefined): void {
  if (previous === undefined) return
  if (header.sequence !== previous.header.sequence + 1) {
    throw corruptFile(path, 0, `segment ${previous.header.sequence + 1}, which comes before it, is missing`)
  }
  if (header.previousCrc !== previous.end.crc) {
    throw corruptFile(
      path,
      previousCrcOffset,
      'the segment before it does not end with the record that this one continues',
    )
  }
}

/** Applies a segment's records to `image`. */
function replaySegment(
  path: string,
  bytes: Buffer,
  header: SegmentHeader,
  image: NodeImage,
  earlier: readonly SegmentSummary[],
): ScannedSegment {
  const summary: SegmentSummary = { sequence: header.sequence, indexMax: new Map() }
  const summaries = [...earlier, summary]
  const end = scanRecords(bytes, recordsOffset, header.previousCrc, ({ offset, payload }) => {
    const items = inFile(path, offset, () => readItems(payload))
    // A segment's first record restates the state so far. It was durable before the file got its name.
    const replayStart = () => (earlier.length === 0 ? image.begin(items) : image.compare(items))
    const problem = offset === recordsOffset ? replayStart() : replayRecord(items, image, summaries)
    if (problem !== undefined) throw corruptFile(path, offset, problem)
  })
  if (end.kind === 'corrupt') throw corruptFile(path, end.offset, end.reason)
  return { header, end, summary }
}

/** Applies a record's items. Returns a description of any problem. */
function replayRecord(
  items: readonly Item[],
  image: NodeImage,
  summaries: readonly SegmentSummary[],
): string | undefined {
  for (const item of items) {
    const problem = image.apply(item)
    if (problem !== undefined) return problem
    if (item.type === 'entry') noteEntry(summaries.at(-1) as SegmentSummary, item.group, item.entry.index)
    else if (item.type === 'retired') forgetEntries(summaries, item.group)
  }
  return undefined
}

/** Records that the segment holds the group's entry `index`. */
export function noteEntry({ indexMax }: SegmentSummary, group: GroupId, index: number): void {
  if (index > (indexMax.get(group) ?? 0)) indexMax.set(group, index)
}

/** Releases the segments from a departed replica's entries. A later replica of the group starts with an empty log. */
export function forgetEntries(summaries: readonly SegmentSummary[], group: GroupId): void {
  for (const { indexMax } of summaries) indexMax.delete(group)
}

function checkEnd(path: string, { end }: ScannedSegment, isLast: boolean): void {
  if (end.offset === recordsOffset) {
    throw corruptFile(path, end.offset, 'the first record, which every segment has, is missing')
  }
  if (end.kind === 'torn' && !isLast) {
    throw corruptFile(path, end.offset, 'the record is incomplete, but a later segment exists')
  }
}

/** Checks the seal: the marker that says where a finished segment's records end. */
function checkSeal(path: string, bytes: Buffer, end: UsableEnd, isLast: boolean): void {
  const seal = decodeSeal(bytes)
  if (seal === 'none') return
  if (seal === 'damaged')
    throw corruptFile(path, sealOffset, "the seal (the segment's end marker) has a checksum mismatch")
  if (isLast) throw corruptFile(path, sealOffset, 'the segment is finished, but the next one is missing')
  if (seal === 'torn') return
  if (seal.crc !== end.crc || seal.endOffset !== end.offset) {
    throw corruptFile(
      path,
      end.offset,
      `the records end here, but the segment's end marker says offset ${seal.endOffset}`,
    )
  }
}

async function sealSegment(disk: Disk, directory: string, segment: ScannedSegment): Promise<void> {
  const file = await disk.open(segmentPath(directory, segment.header.sequence))
  try {
    const seal = encodeSeal({ endOffset: segment.end.offset, crc: segment.end.crc })
    await file.writeDurably(sealOffset, [seal])
  } finally {
    await file.close()
  }
}

/** Saves a copy of a torn segment, then zeroes its incomplete last record. */
async function cutTail(
  disk: Disk,
  directory: string,
  segment: ScannedSegment,
  bytes: Buffer,
  logger: Logger,
): Promise<void> {
  const path = segmentPath(directory, segment.header.sequence)
  const offset = segment.end.offset
  const copyPath = `${path}.${offset}.broken`
  const dirtyEnd = endOfContent(bytes, offset)
  await keepCopy(disk, directory, copyPath, bytes.subarray(0, dirtyEnd))
  await withClosing(await disk.open(path), (file) => overwriteWithZeros(file, offset, dirtyEnd))
  logger.log(
    'warn',
    'discarded an incomplete record at the end of the write-ahead log; this is expected after a crash',
    { file: path, offset, copy: copyPath },
  )
}

/** Backs up a torn segment, unless an earlier start did so and then crashed while cutting it. */
async function keepCopy(disk: Disk, directory: string, path: string, bytes: Buffer): Promise<void> {
  const name = path.slice(directory.length + 1)
  if ((await disk.list(directory)).includes(name)) return
  await replaceFile(disk, path, bytes)
}

/** Zeroes the payload from its end, then the header. After a crash at any point, the record still reads as torn. */
async function overwriteWithZeros(file: DiskFile, from: number, to: number): Promise<void> {
  const step = 1024 * 1024
  const headerEnd = Math.min(from + recordHeaderBytes, to)
  for (let end = to; end > headerEnd;) {
    const start = Math.max(headerEnd, end - step)
    await file.writeDurably(start, [Buffer.alloc(end - start)])
    end = start
  }
  await file.writeDurably(from, [Buffer.alloc(headerEnd - from)])
}

/** Returns an offset from which `bytes` holds only zeros. */
function endOfContent(bytes: Buffer, from: number): number {
  let end = bytes.length
  const step = 4096
  while (end > from && isZero(bytes, Math.max(from, end - step), end)) end = Math.max(from, end - step)
  return end
}
