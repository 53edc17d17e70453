import type { Core } from '../convergent/core.ts'
import type { Request } from '../convergent/requests.ts'
import { byId, isMoving } from '../convergent/view.ts'
import type { NodeId } from '../raft/types.ts'

/**
 * Decides which replicas a call goes to, and which count towards its quorum (Dynamo, sections 4.5 and 4.6). A call's
 * homes are the first `n` replicas by ID. During a move, both the old and the new replicas must form a quorum.
 *
 * With `onPartition: 'continue'`, the quorum is sloppy: the next replicas stand in for homes that are away, and a
 * call needs only those that respond.
 */
export class QuorumRule {
  readonly #core: Core

  constructor(core: Core) {
    this.#core = core
  }

  homes({ n }: Request): NodeId[] {
    return [...new Set(this.#sets().flatMap((set) => set.slice(0, n)))]
  }

  /** The homes, and any replicas that stand in for them. */
  targets(request: Request): NodeId[] {
    const counted = this.#sets().flatMap((set) => this.#counted(set, request))
    return [...new Set([...this.homes(request), ...counted])]
  }

  isMet(request: Request, needed: number, hasAnswered: (id: NodeId) => boolean): boolean {
    return this.#sets().every((set) => {
      const counted = this.#counted(set, request)
      return counted.filter(hasAnswered).length >= Math.min(needed, counted.length)
    })
  }

  #counted(set: readonly NodeId[], { n, onPartition }: Request): readonly NodeId[] {
    return (onPartition === 'continue' ? set.filter((id) => !this.#core.isAway(id)) : set).slice(0, n)
  }

  /** The sets of replicas that must each form a quorum. */
  #sets(): (readonly NodeId[])[] {
    const { view } = this.#core
    return isMoving(view) ? [view.holders, byId(view.members)] : [view.holders]
  }
}

/**
 * How many replicas a call reads from before it runs. A write reads first, so that it replaces earlier writes despite
 * clock skew. If 2W > N, then N - W + 1 replicas show them all. With a smaller W, it reads only the W that it needs
 * anyway.
 */
export function copiesToHear({ op, n, r, w }: Request): number {
  if (op === 'read') return r
  const beforeWrite = Math.min(w, n - w + 1)
  return op === 'clear' ? Math.max(r, beforeWrite) : beforeWrite
}
