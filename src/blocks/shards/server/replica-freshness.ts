import type { Staleness } from '../../../core/contracts/shards.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import type { ReadCallback } from '../../../cluster/replication/readers.ts'
import type { ReplicatedGroup } from '../../../cluster/replication/replicated-group.ts'

/** At most one weak read per interval is checked for staleness. */
const checkEveryMs = 500

/**
 * Tracks how stale a replica may be. A read barrier makes it apply every write that the leader had acknowledged, so
 * by its own clock it is as fresh as the start of its last barrier. It also measures a sample of reads.
 */
export class ReplicaFreshness {
  readonly #clock: Clock
  readonly #group: ReplicatedGroup
  #freshAtMs = Number.NEGATIVE_INFINITY
  #barrierStartMs = Number.NEGATIVE_INFINITY
  #sampledRead: { readonly atMs: number; wasStale(): boolean } | undefined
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
    const startMs = (this.#barrierStartMs = this.#clock.monotonicMs())
    this.#group.readBarrier((error) => {
      if (error === undefined) this.#caughtUp(startMs)
      done(error)
    })
  }

  /** Whether the replica is within a staleness bound. It refreshes at a quarter of it, so that reads rarely wait. */
  isWithin(boundMs: number): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#freshAtMs > boundMs) return false
    if (nowMs - this.#barrierStartMs > boundMs / 4) this.catchUp(() => {})
    return true
  }

  /** Samples a read that was answered locally. After catching up, `wasStale` says whether its answer was stale. */
  served(wasStale: () => boolean): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#checkedAtMs < checkEveryMs) return
    this.#checkedAtMs = nowMs
    this.#sampledRead ??= { atMs: nowMs, wasStale }
    this.catchUp(() => {})
  }

  #caughtUp(startMs: number): void {
    this.#freshAtMs = Math.max(this.#freshAtMs, startMs)
    const read = this.#sampledRead
    if (read === undefined || read.atMs > startMs) return
    this.#sampledRead = undefined
    const { checked, stale, behindMsMax } = this.#staleness
    const behindMs = read.wasStale() ? Math.ceil(this.#clock.monotonicMs() - read.atMs) : undefined
    this.#staleness = {
      checked: checked + 1,
      stale: stale + (behindMs === undefined ? 0 : 1),
      behindMsMax: Math.max(behindMsMax, behindMs ?? 0),
    }
  }
}
