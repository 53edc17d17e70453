import { checkIndexesGrow } from './agreed-log.ts'
import type { MemberStep, RaftInvariant } from './cluster-view.ts'

/**
 * Checks that between restarts the term, commit index and applied index never go back, that a vote stays within its
 * term, and that applied <= commit <= last (Raft paper, figure 2 and section 5.1; `LogInv` in etcd's TLA+ spec).
 */
export class MonotoneProgress implements RaftInvariant {
  readonly name = 'monotone-progress'

  check({ before, after }: MemberStep): string | undefined {
    const { appliedIndex, commitIndex, lastIndex, persistedIndex } = after
    if (!(appliedIndex <= commitIndex && commitIndex <= lastIndex && persistedIndex <= lastIndex)) {
      return `applied ${appliedIndex}, committed ${commitIndex}, persisted ${persistedIndex}, last ${lastIndex}`
    }
    if (before === undefined) return undefined
    if (after.term < before.term) return `term ${before.term} goes back to ${after.term}`
    if (after.term === before.term && before.vote !== 0 && after.vote !== before.vote) {
      return `changes its vote in term ${after.term} from ${before.vote} to ${after.vote}`
    }
    return checkIndexesGrow(before, after)
  }
}
