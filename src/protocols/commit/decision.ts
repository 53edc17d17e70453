import type { BranchState } from './branch-rules.ts'

export type Decision = 'commit' | 'abort'

/** The coordinator of a commit (Gray and Lamport, "Consensus on Transaction Commit", 2006, section 3). */
export interface Ballot {
  /** The parties that have not said yes. */
  readonly missing: readonly string[]
  readonly decision?: Decision
}

export type BallotEvent = { readonly prepared: string } | { readonly propose: Decision }

/** A decision is final, and commit needs every vote. */
export function ballotStep(ballot: Ballot, event: BallotEvent): Ballot {
  if (ballot.decision !== undefined) return ballot
  if ('prepared' in event) return { missing: ballot.missing.filter((party) => party !== event.prepared) }
  return event.propose === 'commit' && ballot.missing.length > 0
    ? ballot
    : { ...ballot, decision: event.propose }
}

/**
 * What the parties of a three-phase commit decide without their coordinator (Skeen, "Nonblocking Commit Protocols", 1981). `states` are those of the parties that
 * answer. The others are taken for dead, which is wrong in a partition.
 */
export function termination(states: readonly BranchState[]): Decision {
  if (states.includes('committed')) return 'commit'
  return states.includes('precommitted') && !states.includes('aborted') ? 'commit' : 'abort'
}
