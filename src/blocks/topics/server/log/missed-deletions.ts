import { refusal } from '../../../../core/contracts/errors.ts'
import type { LogRecord, TopicSettings } from '../../../../core/contracts/log.ts'
import { readBatch } from '../../model/batch.ts'
import { type Compaction, tombstoneMs } from './compaction.ts'
import type { Frame } from './frame.ts'
import type { Segments } from './segments.ts'

/** Fetches the leader's frames from an offset on. */
export type FetchFrames = (offset: number) => Promise<readonly Frame[]>

// Repairs a follower of a compacted partition after a long absence. The leader may have dropped a tombstone that the
// follower never got, leaving it with the deleted value forever. So the follower compares its old segments with the
// leader's, and keeps only the records that the leader has too.
export class MissedDeletions {
  readonly #segments: Segments
  readonly #compaction: Compaction
  /** The range of offsets still to be compared. A failed fetch leaves it for the next one. */
  #from = 0
  #end = 0

  constructor(segments: Segments, compaction: Compaction) {
    this.#segments = segments
    this.#compaction = compaction
  }

  /** Before a fetch: marks the stored offsets for comparison, if they are older than half of a tombstone's lifetime. */
  suspect(wallMs: number): void {
    const segments = this.#segments
    if (wallMs - (segments.timeMs ?? wallMs) < tombstoneMs / 2 || segments.end <= this.#end) return
    segments.seal()
    this.#end = segments.end
  }

  /** After the fetch: compares the marked offsets with the leader's. By now this follower has the newer tombstones. */
  async repair(settings: TopicSettings | undefined, fetch: FetchFrames): Promise<void> {
    if (settings === undefined && this.#end > 0)
      throw refusal(
        'unavailable',
        'this node does not know yet whether the topic is compacted; retry shortly',
      )
    while (settings?.compact === true && this.#from < this.#end) {
      const segment = this.#segments.sealed.find(({ end }) => end > this.#from)
      if (segment === undefined) break
      const offsets = await offsetsBetween(fetch, segment.base, segment.end)
      if (await this.#compaction.thin(segment, ({ offset }) => offsets.has(offset)))
        this.#from = Math.max(this.#from, segment.end)
    }
    this.#from = this.#end = 0
  }
}

async function offsetsBetween(fetch: FetchFrames, base: number, end: number): Promise<Set<number>> {
  const offsets = new Set<number>()
  for (let offset = base; offset < end;) {
    const frames = await fetch(offset)
    const records: LogRecord[] = []
    for (const frame of frames) if (frame.offset < end) readBatch(frame.batch, frame, offset, records)
    for (const record of records) offsets.add(record.offset)
    offset = frames.at(-1)?.end ?? end
  }
  return offsets
}
