import type { GroupId } from '../replication/group-id.ts'
import type { GroupState } from './group-state.ts'
import type { SegmentSummary } from './recovery.ts'
import { segmentPath } from './segment-files.ts'
import type { WalDependencies } from './write-ahead-log.ts'

/** Beyond this many segments, the groups that need the oldest are asked to release it. */
const maxPinnedSegments = 4
/** The most groups to ask at once, since each responds by taking a snapshot. */
const maxAsked = 16

/** Tracks the segments of the write-ahead log, and removes the oldest once no group needs its entries. */
export class Retention {
  readonly segments: SegmentSummary[]
  readonly #dependencies: WalDependencies
  readonly #groups: ReadonlyMap<GroupId, GroupState>
  #removing: Promise<void> = Promise.resolve()

  constructor(
    dependencies: WalDependencies,
    segments: readonly SegmentSummary[],
    groups: ReadonlyMap<GroupId, GroupState>,
  ) {
    this.#dependencies = dependencies
    this.segments = [...segments]
    this.#groups = groups
  }

  get last(): SegmentSummary {
    return this.segments.at(-1) as SegmentSummary
  }

  /** Removes the oldest segments that no group needs, but never the one that is being written. */
  release(): Promise<void> {
    this.#removing = this.#removing.then(() => this.#dependencies.latch.guard(() => this.#remove()))
    // Avoids an unhandled rejection if no later call waits on this promise.
    this.#removing.catch(() => undefined)
    return this.#removing
  }

  /** Called when a segment is started. If there are too many, asks the groups that need the oldest to release it. */
  async check(): Promise<void> {
    if (this.segments.length <= maxPinnedSegments) return
    await this.#releaseSnapshotted()
    this.#askHolders()
  }

  async settle(): Promise<void> {
    await this.#removing.catch(() => undefined)
  }

  async #remove(): Promise<void> {
    const { disk, directory } = this.#dependencies
    while (this.segments.length > 1) {
      const oldest = this.segments[0] as SegmentSummary
      if (this.#holders(oldest).length > 0) break
      this.segments.shift()
      await disk.remove(segmentPath(directory, oldest.sequence))
      // Sync each removal, so that a crash never leaves a gap between segments.
      await disk.syncDirectory(directory)
    }
    if (this.segments.length > maxPinnedSegments) this.#askHolders()
  }

  /** Releases entries that a snapshot covers. They were kept for lagging followers, which get the snapshot instead. */
  async #releaseSnapshotted(): Promise<void> {
    const oldest = this.segments[0] as SegmentSummary
    let hasFreed = false
    for (const state of this.#holders(oldest)) {
      const needed = neededIndex(oldest, state)
      if (needed > state.snapshotIndex) continue
      state.compactedIndex = needed
      hasFreed = true
    }
    if (hasFreed) await this.release().catch(() => undefined)
  }

  /** Asks up to `maxAsked` groups to release the oldest segment, starting with those asked longest ago. */
  #askHolders(): void {
    const currentSequence = this.last.sequence
    const holders = this.#holders(this.segments[0] as SegmentSummary)
    const notYetAsked = holders.filter((state) => state.askedAtSequence < currentSequence)
    const room = maxAsked - (holders.length - notYetAsked.length)
    notYetAsked.sort((a, b) => a.askedAtSequence - b.askedAtSequence)
    for (const state of notYetAsked.slice(0, Math.max(room, 0))) {
      state.askedAtSequence = currentSequence
      state.onPinned()
    }
  }

  /** Returns the groups that still need entries in the segment. */
  #holders(segment: SegmentSummary): GroupState[] {
    const holders: GroupState[] = []
    for (const group of segment.indexMax.keys()) {
      const state = this.#groups.get(group)
      if (state !== undefined && neededIndex(segment, state) > state.compactedIndex) holders.push(state)
    }
    return holders
  }
}

/** Returns the group's last index for which the segment is needed. Entries truncated since then do not count. */
function neededIndex({ indexMax }: SegmentSummary, { group, nextIndex }: GroupState): number {
  return Math.min(indexMax.get(group) ?? 0, nextIndex - 1)
}
