import type { ClusterView, MemberStep, RaftInvariant } from './cluster-view.ts'

/**
 * Checks, whenever the commit index advances, that the entry is on the disks of a quorum of its leader's voters. A
 * joint configuration needs a majority of each set. See `CommittedIsDurableInv` and `QuorumLogInv` in etcd's TLA+
 * spec.
 */
export class CommittedIsDurable implements RaftInvariant {
  readonly name = 'committed-is-durable'
  #checkedIndex = 0

  check({ raft, after }: MemberStep, cluster: ClusterView): string | undefined {
    const index = cluster.commitIndex
    if (index === this.#checkedIndex) return undefined
    this.#checkedIndex = index
    const term = raft.term(index)
    if (term === undefined) return undefined
    const holders = cluster.agreement(after.configuration, ({ durable }) => durable.holds(index, term))
    if (holders.isQuorum) return undefined
    return `commits entry ${index} of term ${term}, which of its voters only [${holders.voters}] have on their disks`
  }
}
