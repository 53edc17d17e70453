import { assert } from '../../core/base/assert.ts'
import { configurationProblem } from './configuration.ts'
import type { Configuration, NodeId } from './types.ts'

export type VoteOutcome = 'won' | 'lost' | 'pending'

/**
 * Counts votes and acknowledgements for a configuration. Nothing else in Raft counts members. A joint configuration
 * needs a majority of each set (thesis section 4.3). An empty one never agrees.
 */
export class Quorum {
  readonly #incoming: Majority
  readonly #outgoing: Majority | undefined

  constructor(configuration: Configuration) {
    const problem = configurationProblem(configuration)
    assert(problem === undefined, 'a configuration is well formed', { problem, configuration })
    const { voters, outgoingVoters = [] } = configuration
    this.#incoming = new Majority(voters)
    this.#outgoing = outgoingVoters.length > 0 ? new Majority(outgoingVoters) : undefined
  }

  /** Whether `id` votes in either set. */
  has(id: NodeId): boolean {
    return this.#incoming.voters.includes(id) || this.#outgoing?.voters.includes(id) === true
  }

  /** Whether `id` is the only voter. */
  isOnly(id: NodeId): boolean {
    return this.#outgoing === undefined && this.#incoming.voters.length === 1 && this.has(id)
  }

  /** The highest value that a quorum has reached, or `-Infinity` if there are no voters. */
  acknowledged(valueOf: (voter: NodeId) => number): number {
    const incoming = this.#incoming.acknowledged(valueOf)
    return this.#outgoing === undefined ? incoming : Math.min(incoming, this.#outgoing.acknowledged(valueOf))
  }

  /** Returns `lost` once a quorum can no longer be reached. Votes of non-voters are ignored. */
  voteOutcome(votes: ReadonlyMap<NodeId, boolean>): VoteOutcome {
    const incoming = this.#incoming.voteOutcome(votes)
    const outgoing = this.#outgoing?.voteOutcome(votes) ?? incoming
    if (incoming === outgoing) return incoming
    return incoming === 'lost' || outgoing === 'lost' ? 'lost' : 'pending'
  }
}

class Majority {
  readonly voters: readonly NodeId[]
  readonly #neededVotes: number
  readonly #scratch: Float64Array

  constructor(voters: readonly NodeId[]) {
    this.voters = voters
    this.#neededVotes = Math.floor(voters.length / 2) + 1
    this.#scratch = new Float64Array(voters.length)
  }

  acknowledged(valueOf: (voter: NodeId) => number): number {
    const values = this.#scratch
    if (values.length === 0) return Number.NEGATIVE_INFINITY
    // Insertion sort is fastest for a handful of voters, and allocates nothing.
    for (let count = 0; count < this.voters.length; count++) {
      const value = valueOf(this.voters[count] as NodeId)
      let at = count
      for (; at > 0 && (values[at - 1] as number) > value; at--) values[at] = values[at - 1] as number
      values[at] = value
    }
    return values[values.length - this.#neededVotes] as number
  }

  voteOutcome(votes: ReadonlyMap<NodeId, boolean>): VoteOutcome {
    let granted = 0
    let undecided = 0
    for (const voter of this.voters) {
      const vote = votes.get(voter)
      if (vote === undefined) undecided++
      else if (vote) granted++
    }
    if (granted >= this.#neededVotes) return 'won'
    return granted + undecided >= this.#neededVotes ? 'pending' : 'lost'
  }
}
