import type { NodeId, RaftStatus } from '../../protocols/raft/types.ts'
import type { MemberStep, RaftInvariant } from './cluster-view.ts'

/**
 * Checks what every replication protocol promises (`src/protocols/machine.ts`): a term has one leader, the terms of
 * applied entries never fall, and between restarts the commit and applied indexes never go back.
 */
export class AgreedLog implements RaftInvariant {
  readonly name = 'agreed-log'
  readonly #leaders = new Map<number, NodeId>()
  #last = { index: 0, term: 0 }

  check(step: MemberStep): string | undefined {
    return this.#checkLeader(step) ?? this.#checkTerms(step) ?? checkProgress(step)
  }

  #checkLeader({ member, after: { role, term } }: MemberStep): string | undefined {
    if (role !== 'leader') return undefined
    const first = this.#leaders.get(term) ?? member.id
    this.#leaders.set(term, first)
    return first === member.id ? undefined : `leads term ${term}, as node ${first} did`
  }

  #checkTerms({ effects }: MemberStep): string | undefined {
    for (const effect of effects) {
      if (effect.type !== 'apply') continue
      for (const { index, term } of effect.entries) {
        if (index <= this.#last.index) continue
        if (term < this.#last.term)
          return `applies entry ${index} of term ${term} after term ${this.#last.term}`
        this.#last = { index, term }
      }
    }
    return undefined
  }
}

function checkProgress({ before, after }: MemberStep): string | undefined {
  const { commitIndex, appliedIndex } = after
  if (appliedIndex > commitIndex) return `has applied ${appliedIndex}, and committed only ${commitIndex}`
  return before && checkIndexesGrow(before, after)
}

export function checkIndexesGrow(
  before: RaftStatus,
  { commitIndex, appliedIndex }: RaftStatus,
): string | undefined {
  if (commitIndex < before.commitIndex)
    return `commit index ${before.commitIndex} goes back to ${commitIndex}`
  if (appliedIndex < before.appliedIndex)
    return `applied index ${before.appliedIndex} goes back to ${appliedIndex}`
  return undefined
}
