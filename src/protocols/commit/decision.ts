import type { BranchState } from './branch-rules.ts'

export type Decision = 'commit' | 'abort'

/** The coordinator's state in an atomic commit (Gray and Lamport, "Consensus on Transaction Commit", section 3). */
export interface Ballot {
  /** The parties that have not voted yes. */
  readonly missing: readonly string[]
  readonly decision?: Decision
}

export type BallotEvent = { readonly prepared: string } | { readonly propose: Decision }

/** Applies a vote or a proposal. A decision is final, and a commit needs every party's vote. */
export function ballotStep(ballot: Ballot, event: BallotEvent): Ballot {
  if (ballot.decision !== undefined) return ballot
  if ('prepared' in event) return { missing: ballot.missing.filter((party) => party !== event.prepared) }
  return event.propose === 'commit' && ballot.missing.length > 0
    ? ballot
    : { ...ballot, decision: event.propose }
}

/**
 * The termination rule of three-phase commit, for parties that have lost their coordinator (Skeen, "Nonblocking
 * Commit Protocols", 1981). `states` come from the parties that answer. The rest are presumed dead, which is wrong in
 * a partition.
 */
export function termination(states: readonly BranchState[]): Decision {
  if (states.includes('committed')) return 'commit'
  return states.includes('precommitted') && !states.includes('aborted') ? 'commit' : 'abort'
}
