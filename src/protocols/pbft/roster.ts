import { faultsTolerated } from '../consensus.ts'
import type { NodeId } from '../raft/types.ts'

/** The members of a PBFT group, and its quorum sizes. With n = 3f + 1, they are the paper's 2f + 1 and f + 1. */
export class Roster {
  /** In ascending order. */
  readonly members: readonly NodeId[]
  /** Any two sets of this size share an honest member, and the honest members alone can form one. */
  readonly quorum: number
  /** A set of this size has an honest member. */
  readonly weak: number
  /** A set of this size has an honest member, and the remaining members are not a quorum. */
  readonly blocking: number

  constructor(voters: readonly NodeId[]) {
    const faults = Math.max(0, faultsTolerated('pbft', voters.length))
    this.members = voters.toSorted((a, b) => a - b)
    this.quorum = Math.ceil((voters.length + faults + 1) / 2)
    this.weak = faults + 1
    this.blocking = voters.length - this.quorum + 1
  }

  /** The primary of a view, or 0 if there are no members. Views count from 1, like terms. */
  primaryOf(view: number): NodeId {
    return this.members[(view - 1) % this.members.length] ?? 0
  }
}

/** The highest number that at least `count` of the values reach, or 0 if there are fewer values. */
export function reachedBy(count: number, values: readonly number[]): number {
  return values.toSorted((a, b) => b - a)[count - 1] ?? 0
}
