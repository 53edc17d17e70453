// The log is a series of files, called segments. Each holds a header and records, and a record is one durable write.
// A record holds items: log entries, a hard state (Raft's term and vote), or the creation or end of a group. A call's
// items wait in a queue, in chunks of limited size, and each record takes as many chunks as fit.
//
// A group ends in one of two ways. A removed group is gone for good. A retired group has only left this node, which
// keeps its hard state and last log position, so that a later replica here votes as the old one would have.
//
// Two offsets describe a segment's unused space. Disk blocks are allocated up to `filledTo`, which makes syncs faster.
// The header's `mark` promises that only zeros follow it, so recovery reads no further.
import { assert } from '../../core/base/assert.ts'
import { type Disk, maxFrameBytes } from '../../core/contracts/world.ts'
import type { Entry, HardState, LogPosition } from '../../protocols/raft/types.ts'
import type { GroupBeginning } from '../storage/group-beginning.ts'
import type { GroupId } from '../replication/group-id.ts'
import { closedError, type FailureLatch } from './failure-latch.ts'
import { type GroupState, groupStateOf, newGroupState, noteItem, startItems } from './group-state.ts'
import type { StorageIdentity } from './identity.ts'
import { type Item, itemBytes, writeItem } from './items.ts'
import { type Chunk, splitIntoChunks } from './chunks.ts'
import { diskBlockBytes, fillStepBytes, OpenSegment } from './open-segment.ts'
import { alignUp, recordBytes, recordHeaderBytes, recordTerminator, sealRecord } from './record.ts'
import { forgetEntries, noteEntry, type RecoveredLog, type SegmentSummary } from './recovery.ts'
import type { RemovedGroups } from './removed-groups.ts'
import { type RetiredGroup, retiredGroup } from './retired-groups.ts'
import { Retention } from './retention.ts'
import { createZeros, nameSegment, renewSegment, segmentPath, sparePath } from './segment-files.ts'
import {
  encodeMark,
  encodeSegmentHeader,
  markOffset,
  recordsOffset,
  type SegmentHeader,
} from './segment-header.ts'
import type { SpaceWatch } from './space-watch.ts'
import { SpareSegment } from './spare-segment.ts'

export interface WalOptions {
  /** The size of a segment, at least 4 KiB. A larger record gets a segment of its own size. Default: 64 MiB. */
  readonly segmentBytes: number
  /** The maximum bytes in one record (a group commit), which always holds at least one entry. Default: 4 MiB. */
  readonly groupBytesMax: number
}

export const walDefaults: WalOptions = { segmentBytes: 64 * 1024 * 1024, groupBytesMax: 4 * 1024 * 1024 }

/** Every record's payload ends with `recordTerminator`. */
const terminatorBytes = 1

export interface WalDependencies {
  readonly disk: Disk
  readonly directory: string
  readonly identity: StorageIdentity
  /** Remembers the first disk failure. From then on, `check` throws it. */
  readonly latch: FailureLatch
}

/** An item that ends a group's replica on this node. */
type EndItem = Extract<Item, { type: 'removed' | 'retired' }>

/**
 * A node's write-ahead log, shared by all its groups (replicated state machines). It writes one record at a time, with
 * the waiting items of every group. The protocols' limits on uncommitted bytes bound the queue.
 */
export class WriteAheadLog {
  readonly #dependencies: WalDependencies
  readonly #options: WalOptions
  readonly #space: SpaceWatch
  /** The next segment's file, prepared in advance. */
  readonly #spare: SpareSegment
  readonly #groups = new Map<GroupId, GroupState>()
  readonly #removed: RemovedGroups
  readonly #retired: Map<GroupId, RetiredGroup>
  /** Lists the segments, and deletes the oldest once no group needs their entries. */
  readonly #retention: Retention
  #segment: OpenSegment
  /** The checksum of the last record, which the next one continues. */
  #crc: number
  #queue: Chunk[] = []
  #writing: Promise<void> | undefined
  #closed = false

  private constructor(
    dependencies: WalDependencies,
    options: WalOptions,
    space: SpaceWatch,
    recovered: RecoveredLog,
    segment: OpenSegment,
  ) {
    this.#dependencies = dependencies
    this.#options = options
    this.#space = space
    this.#spare = new SpareSegment(dependencies, space, options.segmentBytes)
    this.#segment = segment
    this.#crc = recovered.crc
    this.#removed = recovered.image.removed
    this.#retired = recovered.image.retired
    for (const [group, image] of recovered.image.groups) this.#groups.set(group, groupStateOf(group, image))
    this.#retention = new Retention(dependencies, recovered.segments, this.#groups)
  }

  /** Creates the first segment of a new log, for `recoverLog` to find. */
  static async create(dependencies: WalDependencies, options: WalOptions): Promise<void> {
    const { disk, directory, identity } = dependencies
    const { record } = firstRecord([], 0)
    const file = await createZeros(disk, sparePath(directory), options.segmentBytes)
    try {
      const header = { ...identity, sizeBytes: options.segmentBytes, sequence: 1, previousCrc: 0 }
      const mark = Math.min(fillStepBytes, options.segmentBytes)
      await nameSegment(disk, directory, file, header.sequence, segmentStart(header, record, mark))
    } finally {
      await file.close()
    }
  }

  /** Continues a recovered log. It appends to a fresh copy of the last segment, whose bytes may not be on disk yet. */
  static async open(
    dependencies: WalDependencies,
    options: WalOptions,
    space: SpaceWatch,
    recovered: RecoveredLog,
  ): Promise<WriteAheadLog> {
    const { sequence } = recovered.segments.at(-1) as SegmentSummary
    const { disk, directory, latch } = dependencies
    const { sizeBytes, endOffset } = recovered
    const path = segmentPath(directory, sequence)
    const filledTo = Math.min(alignUp(endOffset, diskBlockBytes), sizeBytes)
    const mark = Math.min(filledTo + fillStepBytes, sizeBytes)
    const file = await renewSegment(disk, path, { sizeBytes, endOffset, mark })
    await disk.syncDirectory(directory)
    const offsets = { offset: endOffset, filledTo, mark }
    const segment = new OpenSegment({ disk, latch, space, path, file, sizeBytes, ...offsets })
    return new WriteAheadLog(dependencies, options, space, recovered, segment)
  }

  append(group: GroupId, hardState: HardState | undefined, entries: readonly Entry[]): Promise<void> {
    const items: Item[] = hardState === undefined ? [] : [{ type: 'hardState', group, hardState }]
    for (const entry of entries) {
      assert(entry.data.byteLength <= maxFrameBytes, 'a log entry is larger than a frame', {
        index: entry.index,
      })
      items.push({ type: 'entry', group, entry })
    }
    return this.#submit(group, items)
  }

  /** Records that the group's log starts after the snapshot at `index` and `term`. */
  reset(group: GroupId, index: number, term: number, hardState: HardState): Promise<void> {
    return this.#submit(group, [
      { type: 'hardState', group, hardState },
      { type: 'reset', group, index, term },
    ])
  }

  /** Creates a group. It inherits the hard state of a retired replica, if there is one. */
  create(group: GroupId, initialConfiguration: GroupBeginning): Promise<void> {
    return this.#submit(group, [{ type: 'created', group, initialConfiguration }])
  }

  /** Removes a current or retired group permanently. */
  remove(group: GroupId): Promise<void> {
    return this.#end({ type: 'removed', group })
  }

  /** Retires a group's replica, whose log ends at `last`. All its appends must be durable, and none may follow. */
  async retire(group: GroupId, last: LogPosition): Promise<void> {
    const state = this.#groups.get(group)
    assert(state !== undefined, 'the log has no such group', { group })
    const kept = retiredGroup(state.hardState, last, this.#retired.get(group))
    await this.#end({ type: 'retired', group, kept })
  }

  /** The state kept from retired replicas, even of groups that have a new replica. */
  get retired(): ReadonlyMap<GroupId, RetiredGroup> {
    return this.#retired
  }

  wasRemoved(group: GroupId): boolean {
    return this.#removed.has(group)
  }

  /** Releases the group's entries up to `index`. Resolves once the segments that no group needs are removed. */
  compact(group: GroupId, index: number): Promise<void> {
    const state = this.#groups.get(group)
    if (state !== undefined) state.compactedIndex = Math.max(state.compactedIndex, index)
    return this.#retention.release()
  }

  /** Records that a snapshot of the group is durable. */
  snapshotted(group: GroupId, index: number): void {
    const state = this.#groups.get(group)
    if (state !== undefined) state.snapshotIndex = Math.max(state.snapshotIndex, index)
  }

  /** Calls `handler` when the group's entries keep old segments from being deleted, so that it can take a snapshot. */
  onPinned(group: GroupId, handler: () => void): void {
    const state = this.#groups.get(group)
    if (state !== undefined) state.onPinned = handler
  }

  /** Waits for the pending appends. */
  async settle(): Promise<void> {
    await this.#writing
  }

  /** Waits for the pending appends, and closes the files. Idempotent. */
  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    await this.#writing
    await this.#retention.settle()
    await this.#spare.close()
    await this.#segment.close()
  }

  async #end(item: EndItem): Promise<void> {
    await this.#submit(item.group, [item])
    await this.#retention.release()
  }

  /** Queues the items, and resolves once they are durable. */
  async #submit(group: GroupId, items: readonly Item[]): Promise<void> {
    this.#dependencies.latch.check()
    if (this.#closed) throw closedError()
    const chunks = splitIntoChunks(group, items, this.#options.groupBytesMax)
    const last = chunks.at(-1)
    // A call without items only waits for the earlier writes.
    if (last === undefined) {
      await this.#writing
      return this.#dependencies.latch.check()
    }
    // Chunks are written in order, so the call is done when its last chunk is.
    const done = Promise.withResolvers<void>()
    for (const chunk of chunks) this.#queue.push(chunk === last ? { ...chunk, done } : chunk)
    // Start in a microtask, so that all of the caller's synchronous appends share one write.
    this.#writing ??= Promise.resolve().then(() => this.#writeAll())
    return done.promise
  }

  /** Writes records until the queue is empty. After a disk failure, it rejects every remaining call. */
  async #writeAll(): Promise<void> {
    while (this.#queue.length > 0) {
      const chunks = this.#takeChunks()
      try {
        this.#dependencies.latch.check()
        await this.#write(chunks)
      } catch (error) {
        const failure = this.#dependencies.latch.fail(error)
        for (const chunk of chunks) chunk.done?.reject(failure)
        continue
      }
      for (const chunk of chunks) chunk.done?.resolve()
    }
    this.#writing = undefined
  }

  /** Takes the chunks for the next record: at least one, and as many as fit in `groupBytesMax`. */
  #takeChunks(): Chunk[] {
    let bytes = 0
    let count = 0
    for (const chunk of this.#queue) {
      if (count > 0 && bytes + chunk.bytes > this.#options.groupBytesMax) break
      bytes += chunk.bytes
      count++
    }
    return this.#queue.splice(0, count)
  }

  /** Writes the chunks as one durable record, in a new segment if the current one has no room. */
  async #write(chunks: readonly Chunk[]): Promise<void> {
    const payloadLength = chunks.reduce((sum, chunk) => sum + chunk.bytes, terminatorBytes)
    const length = recordBytes(payloadLength)
    if (!this.#segment.hasRoom(length)) await this.#startSegment(length)
    const record = Buffer.allocUnsafe(length)
    let at = recordHeaderBytes
    for (const chunk of chunks) at = this.#encodeChunk(record, at, chunk)
    record[at] = recordTerminator
    const crc = sealRecord(record, payloadLength, this.#segment.offset, this.#crc)
    await this.#segment.write(record)
    this.#crc = crc
    // An item that creates or ends a group is always alone in its chunk.
    for (const { items } of chunks) if (isEnd(items[0])) this.#forget(items[0])
    if (this.#segment.isHalfFull) this.#spare.prepare()
  }

  /** Encodes a chunk into the record, updates its group's state, and returns the offset after it. */
  #encodeChunk(record: Buffer, offset: number, { group, items }: Chunk): number {
    const state = this.#stateFor(group, items[0])
    let maxIndex = 0
    let at = offset
    for (const item of items) {
      if (state !== undefined) noteItem(state, item)
      if (item.type === 'entry' && item.entry.index > maxIndex) maxIndex = item.entry.index
      at = writeItem(record, at, item)
    }
    if (maxIndex > 0) noteEntry(this.#retention.last, group, maxIndex)
    return at
  }

  /** Returns the state of a chunk's group, which a `created` item creates. A retired group that is removed has none. */
  #stateFor(group: GroupId, firstItem: Item | undefined): GroupState | undefined {
    const kept = this.#retired.get(group)
    if (firstItem?.type === 'created') {
      const hardState = kept?.hardState ?? { term: 0, vote: 0 }
      this.#groups.set(group, newGroupState(group, firstItem.initialConfiguration, hardState))
    }
    const state = this.#groups.get(group)
    const removesRetired = kept !== undefined && firstItem?.type === 'removed'
    assert(state !== undefined || removesRetired, 'the log has no such group', { group })
    return state
  }

  /** Drops a group's state once its end is durable. Until then, a restart needs all of the group's segments. */
  #forget(item: EndItem): void {
    this.#groups.delete(item.group)
    forgetEntries(this.#retention.segments, item.group)
    if (item.type === 'retired') {
      this.#retired.set(item.group, item.kept)
      return
    }
    this.#retired.delete(item.group)
    this.#removed.add(item.group)
  }

  /** Creates the next segment, then marks the current one as finished. Recovery tolerates a crash in between. */
  async #startSegment(recordLength: number): Promise<void> {
    const { disk, directory, identity, latch } = this.#dependencies
    const sequence = this.#retention.last.sequence + 1
    // The first record restates every group's state, so that older segments can be deleted.
    const items = startItems(this.#groups, this.#removed, this.#retired)
    const { record, crc } = firstRecord(items, this.#crc)
    const offset = recordsOffset + record.length
    const sizeBytes = Math.max(this.#options.segmentBytes, alignUp(offset + recordLength, diskBlockBytes))
    const spare = await this.#spare.take(sizeBytes)
    const filledTo = Math.max(spare.filledTo, alignUp(offset, diskBlockBytes))
    const header = { ...identity, sizeBytes, sequence, previousCrc: this.#crc }
    // The file gets its name only once its first bytes are durable, so recovery never finds half a header.
    await nameSegment(disk, directory, spare.file, sequence, segmentStart(header, record, filledTo))
    await this.#segment.finish(this.#crc)
    const path = segmentPath(directory, sequence)
    const offsets = { offset, filledTo, mark: filledTo }
    const { file } = spare
    this.#segment = new OpenSegment({ disk, latch, space: this.#space, path, file, sizeBytes, ...offsets })
    this.#crc = crc
    this.#retention.segments.push({ sequence, indexMax: new Map() })
    // In the background, measure the free disk space, and ask groups to release old segments if there are too many.
    void this.#space.measure()
    void this.#retention.check()
  }
}

/** Encodes a segment's first record. `sealRecord` fills in the record's header, and returns its checksum. */
function firstRecord(items: readonly Item[], previousCrc: number): { record: Buffer; crc: number } {
  const payloadLength = items.reduce((sum, item) => sum + itemBytes(item), terminatorBytes)
  const record = Buffer.allocUnsafe(recordBytes(payloadLength))
  let at = recordHeaderBytes
  for (const item of items) at = writeItem(record, at, item)
  record[at] = recordTerminator
  return { record, crc: sealRecord(record, payloadLength, recordsOffset, previousCrc) }
}

/** Returns a segment's first bytes: its header sectors and its first record. */
function segmentStart(header: SegmentHeader, record: Buffer, mark: number): Buffer[] {
  const head = Buffer.alloc(recordsOffset)
  encodeSegmentHeader(header).copy(head)
  encodeMark(mark).copy(head, markOffset)
  return [head, record]
}

function isEnd(item: Item | undefined): item is EndItem {
  return item?.type === 'removed' || item?.type === 'retired'
}
