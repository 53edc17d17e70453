// Lets a reader notice that its partition was rewound or recreated, which makes offsets meaningless. For that, its
// position also names the last message that it read: the anchor.
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Log, Partition } from '../../core/contracts/log.ts'
import type { CallOptions } from '../../core/contracts/store.ts'

/** Identifies a message that was read. If the log still has it, the history before it is unchanged too. */
export type Anchor = readonly [offset: number, timeMs: number]

/** Describes a reader's position that is not in the partition's current history. */
export interface Divergence {
  /** The first offset that the reader has not seen, going by the messages' times. */
  readonly offset: number
  /** False if the log may be an unrelated one. True if it has the anchor, or is shorter and has only newer messages. */
  readonly isCertain: boolean
}

/** Whether the log still has the anchor. A message removed by retention or compaction counts as present. */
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

/** Finds where a reader should resume after its partition was rewound or recreated. */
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
