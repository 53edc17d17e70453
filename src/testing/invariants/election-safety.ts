import type { NodeId } from '../../protocols/raft/types.ts'
import { isElected, type MemberStep, type RaftInvariant } from './cluster-view.ts'

/** Checks that a term has at most one leader (Raft paper, figure 3; `ElectionSafetyInv` in etcd's TLA+ spec). */
export class ElectionSafety implements RaftInvariant {
  readonly name = 'election-safety'
  readonly #leaders = new Map<number, NodeId>()

  check({ member, before, after }: MemberStep): string | undefined {
    if (!isElected({ before, after })) return undefined
    const other = this.#leaders.get(after.term)
    if (other !== undefined) return `leads term ${after.term}, which node ${other} was elected to lead`
    this.#leaders.set(after.term, member.id)
    return undefined
  }
}
