import { isBehind } from '../raft/log-position.ts'
import type { LogPosition } from '../raft/types.ts'

/** How recent a Zab member's history is (paper, step l.1.2). A zxid is a proposal's epoch and log index. */
export interface Credentials {
  /** The epoch of the last NEWLEADER that the member accepted: `f.a` in the paper. */
  readonly currentEpoch: number
  readonly lastZxid: LogPosition
}

/** The later current epoch wins, then the later zxid. */
export function isOlder(a: Credentials, b: Credentials): boolean {
  if (a.currentEpoch !== b.currentEpoch) return a.currentEpoch < b.currentEpoch
  return isBehind(a.lastZxid.index, a.lastZxid.term, b.lastZxid)
}

export interface Candidate extends Credentials {
  readonly id: number
}

/** The order of ZooKeeper's fast leader election: epoch, then zxid, then id. */
export function outranks(a: Candidate, b: Candidate): boolean {
  return isOlder(b, a) || (!isOlder(a, b) && a.id > b.id)
}
