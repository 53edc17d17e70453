import { Peers } from '../raft/peers.ts'
import type { Progress } from '../raft/progress.ts'
import type { NodeId } from '../raft/types.ts'
import { LearnerHandler } from './learner-handler.ts'
import type { ZabCore } from './zab-core.ts'

/** A Zab leader's followers and observers, which ZooKeeper calls learners, each with its handler. */
export class Learners extends Peers {
  readonly #core: ZabCore
  /** Keyed by `Progress`, so that a member that leaves and returns gets a new handler. */
  readonly #handlers = new WeakMap<Progress, LearnerHandler>()

  constructor(core: ZabCore) {
    super(core)
    this.#core = core
  }

  handler(id: NodeId): LearnerHandler | undefined {
    const progress = this.get(id)
    return progress && this.#handlerOf(progress)
  }

  *handlers(): Generator<LearnerHandler> {
    for (const progress of this.values()) yield this.#handlerOf(progress)
  }

  /** The leader counts with what is on its own disk. */
  readonly acceptedIndexOf = (id: NodeId): number =>
    id === this.#core.id ? this.#core.durability.persistedIndex : (this.handler(id)?.acceptedIndex ?? 0)

  #handlerOf(progress: Progress): LearnerHandler {
    let handler = this.#handlers.get(progress)
    if (handler === undefined) {
      handler = new LearnerHandler(this.#core, progress)
      this.#handlers.set(progress, handler)
    }
    return handler
  }
}
