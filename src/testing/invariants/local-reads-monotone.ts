import type { NodeId } from '../../protocols/raft/types.ts'
import { firstViolation, type InvariantViolation } from './violation.ts'

/** One observation of a member's local replica, as a serializable read would see it. */
export interface LocalLook {
  readonly node: NodeId
  readonly life: number
  /** The simulated time since the start of the run, in milliseconds. */
  readonly timeMs: number
  readonly revision: number
}

/** Checks that a replica's revision never decreases between restarts. */
export function checkLocalReadsMonotone(looks: readonly LocalLook[]): InvariantViolation | undefined {
  const last = new Map<string, LocalLook>()
  return firstViolation('local-reads-monotone', looks, (look) => {
    const key = `${look.node}/${look.life}`
    const before = last.get(key)
    last.set(key, look)
    if (before === undefined || look.revision >= before.revision) return undefined
    const what = `node ${look.node} went back from revision ${before.revision} to ${look.revision}`
    return `${what} at ${look.timeMs} ms`
  })
}
