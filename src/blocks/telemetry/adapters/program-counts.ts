import { detached } from '../../../core/base/async-context.ts'
import { addMeter, type WorkKind, type WorkMeter } from '../../../core/contracts/work-meter.ts'
import type { Clock, Timer } from '../../../core/contracts/world.ts'
import { addDuration, emptyCount, otherName, type WorkCount } from '../counts/work-count.ts'
import { Outgoing, type OutgoingOptions } from './outgoing.ts'

const periodMs = 1_000
/** The most names that are counted separately, for each kind of work and period. */
const maxNames = 500

/**
 * Counts the requests, jobs, workflows and actor calls of this process, sampled or not. It sends the counts every
 * second to the nodes and consoles that get its traces.
 */
export class ProgramCounts implements WorkMeter {
  readonly clock: Clock
  readonly #options: OutgoingOptions
  readonly #service: string
  readonly #outgoing: Outgoing<WorkCount>
  /** The counts of the current period, by kind of work and by name, such as a route. */
  readonly #counts = new Map<WorkKind, Map<string, WorkCount>>()
  readonly #stop: () => void
  #timer: Timer | undefined

  constructor(options: OutgoingOptions, service: string) {
    this.clock = options.world.clock
    this.#options = options
    this.#service = service
    this.#outgoing = new Outgoing(options, 'counts', (counts) => Buffer.from(JSON.stringify({ counts })))
    this.#stop = addMeter(this)
  }

  add(kind: WorkKind, name: string, durationMs: number, hasFailed: boolean): void {
    addDuration(this.#counts.get(kind)?.get(name) ?? this.#newCount(kind, name), durationMs, hasFailed)
  }

  /** Sends the last counts. */
  async close(): Promise<void> {
    this.#stop()
    this.#timer?.cancel()
    this.#send()
    await this.#outgoing.close()
  }

  #newCount(kind: WorkKind, wantedName: string): WorkCount {
    const byName = this.#counts.get(kind) ?? new Map<string, WorkCount>()
    const name = byName.size < maxNames ? wantedName : otherName
    const atMs = this.clock.wallMs()
    const count =
      byName.get(name) ?? emptyCount({ kind, service: this.#service, name: name.slice(0, 256), atMs })
    this.#counts.set(kind, byName.set(name, count))
    this.#timer ??= detached(() =>
      this.#options.world.timers.after(periodMs - (atMs % periodMs), () => this.#send()),
    )
    return count
  }

  #send(): void {
    this.#timer = undefined
    for (const byName of this.#counts.values()) this.#outgoing.add([...byName.values()])
    this.#counts.clear()
  }
}
