import type { DurableState } from './durable-state.ts'
import type { MemberStep, RaftInvariant } from './cluster-view.ts'

/**
 * Checks that a restarted member has everything that was confirmed as written: its term, its vote, and each entry
 * that no write in flight has overwritten (Raft paper, figure 2, "Persistent state on all servers").
 */
export class DurableSurvivesRestart implements RaftInvariant {
  readonly name = 'durable-survives-restart'

  check(): string | undefined {
    return undefined
  }

  checkRestart(step: MemberStep): string | undefined {
    let problem: string | undefined
    for (const durable of step.member.durable.possibilities()) {
      const found = checkHardState(step, durable) ?? checkLog(step, durable)
      if (found === undefined) return undefined
      problem ??= found
    }
    return problem
  }
}

function checkHardState({ after }: MemberStep, durable: DurableState): string | undefined {
  if (after.term < durable.term)
    return `starts in term ${after.term}, after it had written term ${durable.term}`
  if (after.term > durable.term || durable.vote === 0 || after.vote === durable.vote) return undefined
  return `starts with the vote ${after.vote} in term ${after.term}, after it had written a vote for ${durable.vote}`
}

function checkLog({ after, raft }: MemberStep, durable: DurableState): string | undefined {
  // A received snapshot that conflicted with the old log has replaced that.
  const baseIndex = after.firstIndex - 1
  const baseTerm = durable.termAt(baseIndex)
  if (baseTerm !== undefined && baseTerm !== raft.term(baseIndex)) return undefined
  for (let index = Math.max(after.firstIndex, durable.baseIndex + 1); index <= durable.lastIndex; index++) {
    const term = raft.term(index)
    if (term === durable.termAt(index)) continue
    const found = term === undefined ? `its log ends at ${after.lastIndex}` : `has one of term ${term}`
    return `had written entry ${index} of term ${durable.termAt(index)}, and ${found} after its restart`
  }
  if (after.firstIndex > after.commitIndex + 1)
    return `its log begins at ${after.firstIndex} without a snapshot before`
  return undefined
}
