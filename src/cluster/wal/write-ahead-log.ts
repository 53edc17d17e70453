import { assert } from '../../core/base/assert.ts'
import { createDeferred } from '../../core/base/deferred.ts'
import { type Disk, maxFrameBytes } from '../../core/contracts/world.ts'
import type { Entry, HardState, LogPosition } from '../../protocols/raft/types.ts'
import type { GroupBeginning } from '../storage/group-beginning.ts'
import type { GroupId } from '../replication/group-id.ts'
import { closedError, type FailureLatch } from './failure-latch.ts'
import { type GroupState, groupStateOf, newGroupState, noteItem, startItems } from './group-state.ts'
import type { StorageIdentity } from './identity.ts'
import { type Item, itemBytes, writeItem } from './items.ts'
import { type Job, splitIntoJobs } from './jobs.ts'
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
  /** The maximum bytes in one group commit, which always includes at least one entry. Default: 4 MiB. */
  readonly groupBytesMax: number
}

export const walDefaults: WalOptions = { segmentBytes: 64 * 1024 * 1024, groupBytesMax: 4 * 1024 * 1024 }

/** Every record's payload ends with `recordTerminator`. */
const terminatorBytes = 1

export interface WalDependencies {
  readonly disk: Disk
  readonly directory: string
  readonly identity: StorageIdentity
  readonly latch: FailureLatch
}

/** An item that ends a group's replica on this node. */
type EndItem = Extract<Item, { type: 'removed' | 'retired' }>

/**
 * A node's write-ahead log, shared by all its groups. It makes one durable write at a time, which includes the
 * waiting items of every group (group commit). The protocols' limits on uncommitted bytes bound the queue.
 */
export class WriteAheadLog {
  readonly #dependencies: WalDependencies
  readonly #options: WalOptions
  readonly #space: SpaceWatch
  readonly #spare: SpareSegment
  readonly #groups = new Map<GroupId, GroupState>()
  readonly #removed: RemovedGroups
  readonly #retired: Map<GroupId, RetiredGroup>
  readonly #retention: Retention
  #segment: OpenSegment
  /** The checksum of the last record, which the next one continues. */
  #crc: number
  #queue: Job[] = []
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
    const { record } = sealedRecord([], recordsOffset, 0)
    const file = await createZeros(disk, sparePath(directory), options.segmentBytes)
    try {
      const header = { ...identity, sizeBytes: options.segmentBytes, sequence: 1, previousCrc: 0 }
      const mark = Math.min(fillStepBytes, options.segmentBytes)
      await nameSegment(disk, directory, file, header.sequence, beginningOf(header, record, mark))
    } finally {
      await file.close()
    }
  }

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
    const at = { offset: endOffset, filledTo, mark }
    const segment = new OpenSegment({ disk, latch, space, path, file, sizeBytes, ...at })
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

  /** Removes a live or retired group permanently. */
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

  /** Calls `handler` when the group keeps old segments from being removed: see `RaftStorage.onPinned`. */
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
    const jobs = splitIntoJobs(group, items, this.#options.groupBytesMax)
    const last = jobs.at(-1)
    if (last === undefined) {
      await this.#writing
      return this.#dependencies.latch.check()
    }
    const done = createDeferred<void>()
    for (const job of jobs) this.#queue.push(job === last ? { ...job, done } : job)
    // Start in a microtask, so that all of the caller's synchronous appends share one write.
    this.#writing ??= Promise.resolve().then(() => this.#writeAll())
    return done.promise
  }

  async #writeAll(): Promise<void> {
    while (this.#queue.length > 0) {
      const jobs = this.#takeJobs()
      try {
        this.#dependencies.latch.check()
        await this.#write(jobs)
      } catch (error) {
        const failure = this.#dependencies.latch.fail(error)
        for (const job of jobs) job.done?.reject(failure)
        continue
      }
      for (const job of jobs) job.done?.resolve()
    }
    this.#writing = undefined
  }

  /** Takes the jobs for the next record: at least one, and as many as fit in `groupBytesMax`. */
  #takeJobs(): Job[] {
    let bytes = 0
    let count = 0
    for (const job of this.#queue) {
      if (count > 0 && bytes + job.bytes > this.#options.groupBytesMax) break
      bytes += job.bytes
      count++
    }
    return this.#queue.splice(0, count)
  }

  async #write(jobs: readonly Job[]): Promise<void> {
    const payloadLength = jobs.reduce((sum, job) => sum + job.bytes, terminatorBytes)
    const length = recordBytes(payloadLength)
    if (!this.#segment.hasRoom(length)) await this.#startSegment(length)
    const record = Buffer.allocUnsafe(length)
    let at = recordHeaderBytes
    for (const job of jobs) at = this.#putJob(record, at, job)
    record[at] = recordTerminator
    const crc = sealRecord(record, payloadLength, this.#segment.offset, this.#crc)
    await this.#segment.write(record)
    this.#crc = crc
    for (const { items } of jobs) if (isEnd(items[0])) this.#forget(items[0])
    if (this.#segment.isHalfFull) this.#spare.prepare()
  }

  /** Encodes a job into the record, updates its group's state, and returns the offset after it. */
  #putJob(record: Buffer, offset: number, { group, items }: Job): number {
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

  /** Returns a group's state, or creates it. Returns `undefined` for the removal of a retired group. */
  #stateFor(group: GroupId, first: Item | undefined): GroupState | undefined {
    const kept = this.#retired.get(group)
    if (first?.type === 'created') {
      const hardState = kept?.hardState ?? { term: 0, vote: 0 }
      this.#groups.set(group, newGroupState(group, first.initialConfiguration, hardState))
    }
    const state = this.#groups.get(group)
    const isOnlyRetired = kept !== undefined && first?.type === 'removed'
    assert(state !== undefined || isOnlyRetired, 'the log has no such group', { group })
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

  /** Creates a self-contained next segment, then seals the current one. Recovery tolerates a crash in between. */
  async #startSegment(recordLength: number): Promise<void> {
    const { disk, directory, identity, latch } = this.#dependencies
    const sequence = this.#retention.last.sequence + 1
    const items = startItems(this.#groups, this.#removed, this.#retired)
    const { record, crc } = sealedRecord(items, recordsOffset, this.#crc)
    const offset = recordsOffset + record.length
    const sizeBytes = Math.max(this.#options.segmentBytes, alignUp(offset + recordLength, diskBlockBytes))
    const spare = await this.#spare.take(sizeBytes)
    const filledTo = Math.max(spare.filledTo, alignUp(offset, diskBlockBytes))
    const header = { ...identity, sizeBytes, sequence, previousCrc: this.#crc }
    await nameSegment(disk, directory, spare.file, sequence, beginningOf(header, record, filledTo))
    await this.#segment.finish(this.#crc)
    const path = segmentPath(directory, sequence)
    const at = { offset, filledTo, mark: filledTo }
    const { file } = spare
    this.#segment = new OpenSegment({ disk, latch, space: this.#space, path, file, sizeBytes, ...at })
    this.#crc = crc
    this.#retention.segments.push({ sequence, indexMax: new Map() })
    void this.#space.measure()
    void this.#retention.check()
  }
}

function sealedRecord(
  items: readonly Item[],
  fileOffset: number,
  previousCrc: number,
): { readonly record: Buffer; readonly crc: number } {
  const payloadLength = items.reduce((sum, item) => sum + itemBytes(item), terminatorBytes)
  const record = Buffer.allocUnsafe(recordBytes(payloadLength))
  let at = recordHeaderBytes
  for (const item of items) at = writeItem(record, at, item)
  record[at] = recordTerminator
  return { record, crc: sealRecord(record, payloadLength, fileOffset, previousCrc) }
}

/** Returns a segment's first bytes: its header sectors and its first record. */
function beginningOf(header: SegmentHeader, record: Buffer, mark: number): Buffer[] {
  const head = Buffer.alloc(recordsOffset)
  encodeSegmentHeader(header).copy(head)
  encodeMark(mark).copy(head, markOffset)
  return [head, record]
}

function isEnd(item: Item | undefined): item is EndItem {
  return item?.type === 'removed' || item?.type === 'retired'
}
