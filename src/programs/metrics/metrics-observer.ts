import type { Clock } from '../../core/contracts/world.ts'
import type { NodeMetrics } from './node-metrics.ts'
import type { MachineEffect, MachineEvent } from '../../protocols/machine.ts'
import type { GroupObserver } from '../../cluster/replication/group-shell-options.ts'

/** The most batches in flight that are timed. Further ones are not measured. */
const maxBatches = 4_096

/** Counts and times a consensus group's proposals, commits and elections. */
export class MetricsObserver implements GroupObserver {
  readonly #clock: Clock
  readonly #metrics: NodeMetrics
  #leader = 0
  /** The batches in flight, in log order. */
  #batches: { readonly lastIndex: number; readonly startedMs: number }[] = []
  #applyingSinceMs: number | undefined

  constructor(clock: Clock, metrics: NodeMetrics) {
    this.#clock = clock
    this.#metrics = metrics
  }

  // These two are fields, because observers are merged by spreading, which would skip methods.
  readonly stepped = (event: MachineEvent, effects: readonly MachineEffect[]): void => {
    if (event.type === 'read') this.#metrics.reads.inc()
    for (const effect of effects) this.#onEffect(effect)
  }

  readonly applied = (index: number): void => {
    const nowMs = this.#clock.monotonicMs()
    if (this.#applyingSinceMs !== undefined)
      this.#metrics.applySeconds.observe((nowMs - this.#applyingSinceMs) / 1_000)
    this.#applyingSinceMs = undefined
    let done = 0
    for (const { lastIndex, startedMs } of this.#batches) {
      if (lastIndex > index) break
      this.#metrics.commitSeconds.observe((nowMs - startedMs) / 1_000)
      done++
    }
    if (done > 0) this.#batches.splice(0, done)
  }

  #onEffect(effect: MachineEffect): void {
    if (effect.type === 'apply') this.#applyingSinceMs = this.#clock.monotonicMs()
    else if (effect.type === 'stateChanged') this.#stateChanged(effect)
    else if (effect.type === 'proposalsAppended') {
      this.#metrics.proposals.inc(effect.count)
      const lastIndex = effect.firstIndex + effect.count - 1
      if (this.#batches.length < maxBatches)
        this.#batches.push({ lastIndex, startedMs: this.#clock.monotonicMs() })
    }
  }

  #stateChanged({ role, leader }: Extract<MachineEffect, { type: 'stateChanged' }>): void {
    // A deposed leader's batches may be overwritten, so their indexes mean nothing any more.
    if (role !== 'leader') this.#batches = []
    if (role === 'candidate') this.#metrics.elections.inc()
    if (leader !== 0 && leader !== this.#leader) this.#metrics.leaderChanges.inc()
    if (leader !== 0) this.#leader = leader
  }
}
