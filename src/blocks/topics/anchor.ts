// An offset alone is wrong once its partition has been rewound or created again. So a position also names a message before it.
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Log, Partition } from '../../core/contracts/log.ts'
import type { CallOptions } from '../../core/contracts/store.ts'

/** A message that was read. If the log still has it, it also has the same messages before it. */
export type Anchor = readonly [offset: number, timeMs: number]

/** A position that is not in the partition's present history. */
export interface Divergence {
  /** The first offset that the reader has not seen, going by the messages' times. */
  readonly offset: number
  /** The position is past the end, and the log still has its anchor or only newer messages. */
  readonly isCertain: boolean
}

/** A message that retention or compaction has removed proves nothing, and passes. */
export async function hasAnchor(
  log: Log,
  of: Partition,
  [offset, timeMs]: Anchor,
  call: CallOptions,
): Promise<boolean> {
  try {
    const { records, highWatermark } = await log.read(of, { offset, bytesMax: 1 }, call)
    return records[0]?.offset === offset ? records[0].timeMs === timeMs : offset < highWatermark
  } catch (error) {
    if (isAlthingError(error, 'future-revision')) return false
    if (isAlthingError(error, 'compacted')) return true
    throw error
  }
}

export async function findDivergence(
  log: Log,
  of: Partition,
  position: number,
  anchor: Anchor | undefined,
  call: CallOptions,
): Promise<Divergence> {
  const { start, highWatermark } = await log.state(of, call)
  if (anchor === undefined) return { offset: start, isCertain: true }
  if (await hasAnchor(log, of, anchor, call)) return { offset: anchor[0] + 1, isCertain: true }
  const offset = Math.min(anchor[0], await log.offsetAt(of, anchor[1] + 1, call))
  return { offset, isCertain: offset <= start && position > highWatermark }
}
