import { takeCounts } from '../../../core/contracts/counters.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import { counterKey, CounterTotals } from '../counters/counter-totals.ts'
import { metrics } from '../otlp/otlp-messages.ts'
import type { Origin } from '../otlp/otlp-resource.ts'
import { type CounterGrowth, toOtlpSums } from '../otlp/otlp-sums.ts'
import { Outgoing, type OutgoingOptions } from './outgoing.ts'

interface CountedGrowth extends CounterGrowth {
  readonly total: number
}

const maxSeries = 1_000
const sendMs = 5_000

/** Sums what a program counts with `count()`, and exports the sums to its cluster's nodes and to a backend. */
export class ProcessCounters {
  readonly #options: OutgoingOptions
  readonly #origin: Origin
  readonly #totals: CounterTotals
  readonly #outgoing: Outgoing<CountedGrowth>
  /** Each series' total when it was last sent. */
  readonly #sent = new Map<string, number>()
  readonly #stop: () => void
  #sentMs: number
  #timer: Timer | undefined

  /** Throws `invalid-argument` if the backend's URL is invalid. */
  constructor(options: OutgoingOptions, { service, instance }: Origin) {
    const { clock } = options.world
    this.#options = options
    this.#origin = { service, instance }
    this.#totals = new CounterTotals(clock, maxSeries)
    this.#outgoing = new Outgoing(options, 'metrics', encoderSince(clock.wallMs()))
    this.#sentMs = clock.wallMs()
    this.#stop = takeCounts(({ name, by, labels }) => {
      this.#totals.add({ name, service, labels }, by)
      this.#timer ??= options.world.timers.after(sendMs, () => this.#send())
    })
  }

  /** Sends the last counts. */
  async close(): Promise<void> {
    this.#stop()
    this.#timer?.cancel()
    this.#send()
    await this.#outgoing.close()
  }

  #send(): void {
    this.#timer = undefined
    const fromMs = this.#sentMs
    const toMs = this.#options.world.clock.wallMs()
    this.#sentMs = toMs
    const growths: CountedGrowth[] = []
    for (const { name, labels, total } of this.#totals.all) {
      const counter = { name, labels, ...this.#origin }
      const key = counterKey(counter)
      const by = total - (this.#sent.get(key) ?? 0)
      this.#sent.set(key, total)
      if (by > 0) growths.push({ ...counter, fromMs, toMs, by, total })
    }
    this.#outgoing.add(growths)
  }
}

/** Nodes get deltas, which they add up over all processes. Other backends get each process's cumulative sums. */
function encoderSince(startMs: number) {
  return (growths: readonly CountedGrowth[], isForNodes: boolean): Uint8Array => {
    const sums = isForNodes ? growths : growths.map((each) => ({ ...each, by: each.total, fromMs: startMs }))
    return metrics.encode(toOtlpSums(sums, isForNodes))
  }
}
