import type { Configuration, NodeId } from '../raft/types.ts'
import type { AntiEntropy } from './anti-entropy.ts'
import type { Core } from './core.ts'
import { isMoving } from './view.ts'

/** A replica's progress in a move. Members go `copying`, `copied`, `ready`. Leaving ones go `copying`, `sealed`. */
const stages = { copying: 0, copied: 1, ready: 2, sealed: 3 } as const

/** An evicted holder is considered lost after this many times `silenceMs` without a message. */
const lostAfterSilences = 5

/**
 * Moves a leaderless group from its holders (the current replicas) to its members (the target replicas).
 *
 * 1. A replica with the new view ignores older ones. A quorum is now needed among both holders and members.
 * 2. Every member pulls from every holder, so it gets each earlier write, however few replicas had it.
 * 3. Each leaving holder is then sealed: it takes no more calls. Members pull from it once more, and are ready.
 * 4. Once all members are ready, they become the voters. Group 1, which stores the view, makes them the holders.
 *
 * Until then the holders have all the data, so a move can be cancelled or redirected at any time.
 */
export class Moves {
  readonly #core: Core
  readonly #antiEntropy: AntiEntropy
  #viewSinceMs: number

  constructor(core: Core, antiEntropy: AntiEntropy) {
    this.#core = core
    this.#antiEntropy = antiEntropy
    this.#viewSinceMs = core.nowMs
    // The replica may have been sealed before it restarted.
    core.isSealed = this.#isLeaving(core.self)
  }

  get stage(): number {
    const { isSealed, self, view } = this.#core
    if (isSealed) return stages.sealed
    if (!isMoving(view) || !view.members.includes(self)) return stages.copying
    const sources = this.#sources()
    if (!sources.every((id) => this.#antiEntropy.hasPulled(id))) return stages.copying
    const isFinal = (id: NodeId): boolean => !this.#isLeaving(id) || this.#antiEntropy.hasPulledSealed(id)
    return sources.every(isFinal) ? stages.ready : stages.copied
  }

  /** The group's configuration, which is joint during a move. */
  get configuration(): Configuration {
    const { view } = this.#core
    const isDone = !isMoving(view) || view.members.every((id) => this.#stageOf(id) === stages.ready)
    return isDone ? { voters: view.members } : { voters: view.members, outgoingVoters: view.holders }
  }

  viewChanged(): void {
    this.#viewSinceMs = this.#core.nowMs
    this.#core.isSealed = false
    this.tick()
  }

  tick(): void {
    const core = this.#core
    const { members } = core.view
    if (!isMoving(core.view)) return
    if (this.#isLeaving(core.self)) {
      core.isSealed ||= members.every((id) => this.#stageOf(id) !== stages.copying)
      return
    }
    for (const id of this.#sources()) {
      const isDue = this.#antiEntropy.hasPulled(id)
        ? this.#stageOf(id) === stages.sealed && !this.#antiEntropy.hasPulledSealed(id)
        : core.peers.get(id)?.known !== undefined
      if (isDue) this.#antiEntropy.pull(id)
    }
  }

  #isLeaving(id: NodeId): boolean {
    const { holders, members } = this.#core.view
    return holders.includes(id) && !members.includes(id)
  }

  #stageOf(id: NodeId): number {
    return id === this.#core.self ? this.stage : (this.#core.peers.get(id)?.beat?.stage ?? stages.copying)
  }

  /** The other holders that are not lost. If most are lost, the move waits, or majority writes would be lost too. */
  #sources(): NodeId[] {
    const { view, peers, self, nowMs, silenceMs } = this.#core
    const isLost = (id: NodeId): boolean =>
      id !== self &&
      view.evicted.includes(id) &&
      nowMs - Math.max(this.#viewSinceMs, peers.get(id)?.heardMs ?? 0) > lostAfterSilences * silenceMs
    const surviving = view.holders.filter((id) => !isLost(id))
    const areMostLost = 2 * surviving.length < view.holders.length
    return (areMostLost ? view.holders : surviving).filter((id) => id !== self)
  }
}
