// Dotted version vectors (Preguiça, Baquero, Almeida, Fonte and Gonçalves, 2010) track the versions of one key. A dot
// names each version, separately from the vector of seen writes. So two concurrent versions can have the same writer,
// which a plain vector clock cannot express.

/** Names one write. A writer's stamps only grow. */
export interface Dot {
  readonly writer: string | number
  readonly stamp: bigint | number
}

export interface Versions<Version extends Dot> {
  /** For each writer, the stamp of its last write that these versions reflect. */
  readonly seen: ReadonlyMap<Version['writer'], Version['stamp']>
  /** The live versions, newest first. If there are several, they were written concurrently. */
  readonly versions: readonly Version[]
}

/**
 * Merges two replicas' versions. A version is dropped only if the other side has seen it and has replaced it. The
 * join is commutative, associative and idempotent.
 */
export function joinVersions<Version extends Dot>(
  a: Versions<Version>,
  b: Versions<Version>,
): Versions<Version> {
  const kept = [
    ...a.versions.filter((version) => !hasSeen(b, version) || holds(b, version)),
    ...b.versions.filter((version) => !hasSeen(a, version)),
  ]
  const seen = new Map(a.seen)
  for (const [writer, stamp] of b.seen) if (stamp > (seen.get(writer) ?? 0)) seen.set(writer, stamp)
  return { seen, versions: kept.sort(newestFirst) }
}

export function hasSeen({ seen }: Pick<Versions<Dot>, 'seen'>, { writer, stamp }: Dot): boolean {
  return (seen.get(writer) ?? 0) >= stamp
}

export function holds({ versions }: Pick<Versions<Dot>, 'versions'>, { writer, stamp }: Dot): boolean {
  return versions.some((version) => version.stamp === stamp && version.writer === writer)
}

export function newestFirst(a: Dot, b: Dot): number {
  if (a.stamp !== b.stamp) return a.stamp > b.stamp ? -1 : 1
  return a.writer > b.writer ? -1 : 1
}
