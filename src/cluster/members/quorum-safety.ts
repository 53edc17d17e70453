import type { NodeId } from '../../protocols/raft/types.ts'

export interface PlannedChange {
  readonly voters: readonly NodeId[]
  readonly target: readonly NodeId[]
  /** The members that have recently replied to the leader, including the leader. */
  readonly answering: ReadonlySet<NodeId>
}

/**
 * Explains why a change of voters would endanger the cluster and what to do instead, or returns `undefined`. The
 * change needs a majority of both the old and the new voters (Raft thesis, section 4.3). It also must not remove a
 * healthy voter if one more failure would then stop the cluster.
 */
export function riskOf({ voters, target, answering }: PlannedChange): string | undefined {
  if (target.length === 0) return 'no voter would be left'
  const silentNow = voters.filter((id) => !answering.has(id))
  if (voters.length - silentNow.length < majority(voters.length)) {
    return (
      `only ${voters.length - silentNow.length} of ${voters.length} voters answer, ${majority(voters.length)} are needed to change the members; ` +
      `bring back one of ${nodeNames(silentNow)} first`
    )
  }
  const silent = target.filter((id) => !answering.has(id))
  const reachable = target.length - silent.length
  const needed = majority(target.length)
  if (reachable < needed) {
    return (
      `of the ${target.length} voters left only ${reachable} would answer, and ${needed} are needed: nothing could be written any more; ` +
      `bring back or remove ${nodeNames(silent)} first`
    )
  }
  const removesHealthy = voters.some((id) => answering.has(id) && !target.includes(id))
  if (removesHealthy && silent.length > 0 && reachable - 1 < needed) {
    return (
      `${nodeNames(silent)} does not answer, so that after this change one more failure would stop the cluster (${reachable} of ${target.length} voters ` +
      `would answer, ${needed} are needed); bring back, remove or replace ${nodeNames(silent)} first`
    )
  }
  return undefined
}

/** Whether a majority of `voters` follows the leader. Proposing voters that do not would block all commits. */
export function canDecide(voters: readonly NodeId[], following: ReadonlySet<NodeId>): boolean {
  return voters.filter((id) => following.has(id)).length >= majority(voters.length)
}

export function majority(voters: number): number {
  return Math.floor(voters / 2) + 1
}

function nodeNames(ids: readonly NodeId[]): string {
  return ids.map((id) => `node ${id}`).join(' and ')
}
