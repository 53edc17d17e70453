import type { NodeId } from '../raft/types.ts'
import type { Position } from './messages.ts'

export interface Attested extends Position {
  readonly witnesses: readonly NodeId[]
}

/** The log positions beyond `after` that at least `count` PBFT replicas report identically, latest first. */
export function attestedBy(
  count: number,
  after: number,
  claims: Iterable<readonly [NodeId, readonly Position[]]>,
): Attested[] {
  const tally = new Map<string, Position & { witnesses: NodeId[] }>()
  for (const [witness, positions] of claims) {
    for (const { index, digest } of positions) {
      if (index <= after) continue
      const key = `${index} ${digest}`
      const entry = tally.get(key) ?? { index, digest, witnesses: [] }
      tally.set(key, entry)
      if (!entry.witnesses.includes(witness)) entry.witnesses.push(witness)
    }
  }
  return [...tally.values()]
    .filter(({ witnesses }) => witnesses.length >= count)
    .sort((a, b) => b.index - a.index)
}
