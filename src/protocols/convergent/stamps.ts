import type { NodeId } from '../raft/types.ts'

/**
 * An immutable vector clock that maps each writer to the stamp of its last write. A stamp is Unix microseconds,
 * raised above every stamp that its writer has heard of. So stamps respect causality, and tell the time.
 */
export type Stamps = ReadonlyMap<NodeId, number>

export const noStamps: Stamps = new Map()

export const stampsPerMs = 1_000

export function stampOf(stamps: Stamps, writer: NodeId): number {
  return stamps.get(writer) ?? 0
}

/** Whether `a` includes every write that `b` includes. */
export function covers(a: Stamps, b: Stamps): boolean {
  for (const [writer, stamp] of b) if (stamp > stampOf(a, writer)) return false
  return true
}

export function raised(stamps: Stamps, writer: NodeId, stamp: number): Stamps {
  return stamp > stampOf(stamps, writer) ? new Map(stamps).set(writer, stamp) : stamps
}

/** The entry-wise maximum. Returns `a` itself if `b` adds nothing. */
export function merged(a: Stamps, b: Stamps): Stamps {
  if (covers(a, b)) return a
  const both = new Map(a)
  for (const [writer, stamp] of b) if (stamp > stampOf(a, writer)) both.set(writer, stamp)
  return both
}

/** The entry-wise minimum. */
export function common(a: Stamps, b: Stamps): Stamps {
  return new Map([...a].map(([writer, stamp]) => [writer, Math.min(stamp, stampOf(b, writer))]))
}

export function latest(stamps: Stamps): number {
  return Math.max(0, ...stamps.values())
}
