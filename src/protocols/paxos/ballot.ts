import type { NodeId } from '../raft/types.ts'

// A ballot is the Paxos paper's proposal number. Proposers draw from disjoint sets (section 2.5): the last six digits
// name the proposer, so 3 000 002 is the third attempt, made by member 2.
const ballotsPerAttempt = 1_000_000

export const maxProposerId = ballotsPerAttempt - 1

/** The member that owns a ballot, or 0 if the number is no valid ballot. */
export function proposerOf(ballot: number): NodeId {
  return ballot < ballotsPerAttempt ? 0 : ballot % ballotsPerAttempt
}

/** The ballot of `proposer` in the attempt after that of `seen`. */
export function ballotAbove(seen: number, proposer: NodeId): number {
  return (Math.floor(seen / ballotsPerAttempt) + 1) * ballotsPerAttempt + proposer
}
