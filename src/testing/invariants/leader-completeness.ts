import { type ClusterView, isElected, type MemberStep, type RaftInvariant } from './cluster-view.ts'

/**
 * Checks, when a leader is elected, that its log has every entry that was committed in an earlier term (Raft paper,
 * figure 3, "Leader Completeness"; `LeaderCompletenessInv` in etcd's TLA+ specification).
 */
export class LeaderCompleteness implements RaftInvariant {
  readonly name = 'leader-completeness'

  check({ before, after, raft }: MemberStep, cluster: ClusterView): string | undefined {
    if (!isElected({ before, after })) return undefined
    for (let index = after.firstIndex; index <= cluster.commitIndex; index++) {
      const committed = cluster.committed(index)
      // The votes may have arrived late, so the leader need not have what was committed in its own or a later term.
      if (committed === undefined || committed.inTerm >= after.term || committed.term === 0) continue
      if (raft.term(index) === committed.term) continue
      const has = raft.term(index) === undefined ? 'has none' : `has one of term ${raft.term(index)}`
      return `leads term ${after.term}; entry ${index} of term ${committed.term} was committed in term ${committed.inTerm}, and it ${has}`
    }
    return undefined
  }
}
