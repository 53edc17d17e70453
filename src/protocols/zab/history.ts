// How a Zab leader finds where a follower's history diverges from its own. A zxid is an epoch and a log index.
import type { RaftLog } from '../raft/log.ts'
import type { LogPosition } from '../raft/types.ts'

/** The last zxid of each epoch in the log, newest first, back to the epoch of `commitIndex`. */
export function epochEnds(log: RaftLog, commitIndex: number): LogPosition[] {
  const ends: LogPosition[] = []
  for (let index = log.lastIndex; ;) {
    const term = log.term(index) as number
    ends.push({ term, index })
    const firstIndex = log.firstIndexOfTerm(term)
    if (firstIndex <= commitIndex || index <= commitIndex) return ends
    index = firstIndex - 1
  }
}

/**
 * The last index at which a follower's history matches `log`, or `undefined` if that is compacted. An epoch has one
 * leader, so two histories that share an epoch agree up to the end of the shorter part.
 */
export function lastCommonIndex(log: RaftLog, ends: readonly LogPosition[]): number | undefined {
  for (const { term, index } of ends) {
    const common = Math.min(index, log.firstIndexOfTerm(term + 1) - 1)
    if (log.term(common) === term) return common
  }
  return undefined
}
