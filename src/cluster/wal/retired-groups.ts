import { isBehind } from '../../protocols/raft/log-position.ts'
import type { HardState, LogPosition } from '../../protocols/raft/types.ts'

/** The state kept when a replica leaves this node, so that a later replica votes as the departed one would have. */
export interface RetiredGroup {
  readonly hardState: HardState
  /** The position of the last log entry. After several replicas, it is the most up-to-date of their positions. */
  readonly last: LogPosition
}

/** Builds the state to keep. `previous` is what was kept when an earlier replica left. */
export function retiredGroup(
  hardState: HardState,
  { index, term }: LogPosition,
  previous: RetiredGroup | undefined,
): RetiredGroup {
  const last = { index, term }
  return {
    hardState,
    last: previous !== undefined && isBehind(index, term, previous.last) ? previous.last : last,
  }
}

export function isSameRetired(a: RetiredGroup, b: RetiredGroup): boolean {
  return (
    a.hardState.term === b.hardState.term &&
    a.hardState.vote === b.hardState.vote &&
    a.last.index === b.last.index &&
    a.last.term === b.last.term
  )
}
