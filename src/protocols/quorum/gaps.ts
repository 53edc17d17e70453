import type { AntiEntropy } from '../convergent/anti-entropy.ts'
import type { Core, Peer } from '../convergent/core.ts'
import type { Body } from '../convergent/messages.ts'
import { covers, noStamps, raised, type Stamps, stampOf } from '../convergent/stamps.ts'
import type { NodeId } from '../raft/types.ts'

/** Hash trees are compared at least once in this many times `silenceMs`, even if the stamps show no gap. */
const pullEverySilences = 10

interface PeerProgress {
  /** The latest consecutive run of the peer's own writes that has arrived here. */
  run: { readonly after: number; readonly through: number }
  /** The writes that the peer had at `lookedMs`. This replica should have them by the next check. */
  owed: Stamps
  lookedMs: number
  pulledMs: number
}

/** Tracks which of each peer's writes a quorum replica has, and starts anti-entropy when a gap stays open. */
export class Gaps {
  readonly #core: Core
  readonly #antiEntropy: AntiEntropy
  readonly #progress = new Map<NodeId, PeerProgress>()

  constructor(core: Core, antiEntropy: AntiEntropy) {
    this.#core = core
    this.#antiEntropy = antiEntropy
  }

  /** Records a `store` message whose items have been merged. */
  took(writer: NodeId, { after, through }: Body<'store'>): void {
    if (through === 0) return
    const { state } = this.#core
    const progress = this.#progressOf(writer)
    const { run } = progress
    // Keep the run even after a gap, so that it counts once a pull has closed the gap.
    if (through > run.through) progress.run = { after: after <= run.through ? run.after : after, through }
    for (const range of [{ after, through }, progress.run])
      if (stampOf(state.known, writer) >= range.after) state.know(raised(noStamps, writer, range.through))
  }

  check({ id, known }: Peer): void {
    const { state, nowMs, silenceMs, isHolder } = this.#core
    const progress = this.#progressOf(id)
    if (known === undefined || !isHolder || nowMs - progress.lookedMs < silenceMs / 2) return
    if (!covers(state.known, progress.owed) || nowMs - progress.pulledMs >= pullEverySilences * silenceMs) {
      progress.pulledMs = nowMs
      this.#antiEntropy.pull(id)
    }
    progress.owed = known
    progress.lookedMs = nowMs
  }

  viewChanged(): void {
    this.#progress.clear()
  }

  #progressOf(id: NodeId): PeerProgress {
    const progress = this.#progress.get(id) ?? {
      run: { after: 0, through: 0 },
      owed: noStamps,
      lookedMs: Number.NEGATIVE_INFINITY,
      pulledMs: this.#core.nowMs,
    }
    this.#progress.set(id, progress)
    return progress
  }
}
