import type { Staleness } from '../../../core/contracts/shards.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import type { ReadCallback } from '../../../cluster/replication/readers.ts'
import type { ReplicatedGroup } from '../../../cluster/replication/replicated-group.ts'

/** At most one weak read in this time is checked. */
const checkEveryMs = 500

/** How far a copy may be behind, by its own clock alone: it holds all that was acknowledged before its last read barrier began. */
export class CopyFreshness {
  readonly #clock: Clock
  readonly #group: ReplicatedGroup
  #freshAtMs = Number.NEGATIVE_INFINITY
  #begunAtMs = Number.NEGATIVE_INFINITY
  #checked: { readonly atMs: number; hasMissed(): boolean } | undefined
  #checkedAtMs = Number.NEGATIVE_INFINITY
  #staleness: Staleness = { checked: 0, stale: 0, behindMsMax: 0 }

  constructor(clock: Clock, group: ReplicatedGroup) {
    this.#clock = clock
    this.#group = group
  }

  get staleness(): Staleness {
    return this.#staleness
  }

  catchUp(done: ReadCallback): void {
    const startMs = (this.#begunAtMs = this.#clock.monotonicMs())
    this.#group.readBarrier((error) => {
      if (error === undefined) this.#caughtUp(startMs)
      done(error)
    })
  }

  /** While such reads come, it catches up in the background, so that the next ones need not wait. */
  isWithin(boundMs: number): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#freshAtMs > boundMs) return false
    if (nowMs - this.#begunAtMs > boundMs / 4) this.catchUp(() => {})
    return true
  }

  /** A read was answered without asking the others. `hasMissed` tells, once the copy has caught up, whether it should have had another answer. */
  served(hasMissed: () => boolean): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#checkedAtMs < checkEveryMs) return
    this.#checkedAtMs = nowMs
    this.#checked ??= { atMs: nowMs, hasMissed }
    this.catchUp(() => {})
  }

  #caughtUp(startMs: number): void {
    this.#freshAtMs = Math.max(this.#freshAtMs, startMs)
    const read = this.#checked
    if (read === undefined || read.atMs > startMs) return
    this.#checked = undefined
    const { checked, stale, behindMsMax } = this.#staleness
    const behindMs = read.hasMissed() ? Math.ceil(this.#clock.monotonicMs() - read.atMs) : undefined
    this.#staleness = {
      checked: checked + 1,
      stale: stale + (behindMs === undefined ? 0 : 1),
      behindMsMax: Math.max(behindMsMax, behindMs ?? 0),
    }
  }
}
