import type { ClusterView, Member, MemberStep, RaftInvariant } from './cluster-view.ts'

/**
 * Checks that a new leader has the votes of a quorum, its own included, on the voters' disks (Raft paper, figure 2:
 * `votedFor` is stored before responding). A joint configuration needs a majority of each set (thesis, section 4.3).
 */
export class VotesAreDurable implements RaftInvariant {
  readonly name = 'votes-are-durable'

  check({ member, before, after }: MemberStep, cluster: ClusterView): string | undefined {
    if (after.role !== 'leader' || (before?.role === 'leader' && before.term === after.term)) return undefined
    const electors = cluster.agreement(after.configuration, (voter) =>
      mayHaveVoted(voter, after.term, member.id),
    )
    if (electors.isQuorum) return undefined
    return `leads term ${after.term} by the durable votes of [${electors.voters}], which are too few`
  }
}

/** A member that has moved on to a later term has forgotten its vote. */
function mayHaveVoted({ durable }: Member, term: number, candidate: number): boolean {
  return durable.term > term || (durable.term === term && durable.vote === candidate)
}
