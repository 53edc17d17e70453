import type { Clock } from '../../core/contracts/world.ts'
import type { NodeMetrics } from './node-metrics.ts'
import type { MachineEffect, MachineEvent } from '../../protocols/machine.ts'
import type { GroupObserver } from '../../cluster/replication/group-shell-options.ts'

/** The most batches in flight that are timed. Further ones are not measured. */
const maxBatches = 4_096

/** Creates the observer that counts and times a consensus group's proposals, commits and elections. */
export function metricsObserver(clock: Clock, metrics: NodeMetrics): GroupObserver {
  const meter = new RaftMeter(clock, metrics)
  // Observers are merged by spreading, which would skip the methods of a class.
  return {
    stepped: (event, effects) => meter.stepped(event, effects),
    applied: (index) => meter.applied(index),
  }
}

class RaftMeter {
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

  stepped(event: MachineEvent, effects: readonly MachineEffect[]): void {
    if (event.type === 'read') this.#metrics.reads.inc()
    for (const effect of effects) this.#onEffect(effect)
  }

  applied(index: number): void {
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
    switch (effect.type) {
      case 'proposalsAppended':
        this.#metrics.proposals.inc(effect.count)
        if (this.#batches.length >= maxBatches) return
        this.#batches.push({
          lastIndex: effect.firstIndex + effect.count - 1,
          startedMs: this.#clock.monotonicMs(),
        })
        return
      case 'apply':
        this.#applyingSinceMs = this.#clock.monotonicMs()
        return
      case 'stateChanged':
        this.#stateChanged(effect)
        return
      default:
        return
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
