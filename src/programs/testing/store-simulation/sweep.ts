import type { RunReport } from '../../../testing/store-simulation/run-report.ts'

/** The combined results of many seeds. */
export interface SweepSummary {
  /** The number of seeds that were run. */
  readonly seeds: number
  readonly failed: readonly RunReport[]
  /** The seeds whose history check reached a limit before deciding. */
  readonly unknown: readonly number[]
  /** The total simulated time, in milliseconds. */
  readonly virtualMs: number
  readonly steps: number
  readonly calls: number
  readonly entries: number
  /** The number of faults injected, by class. */
  readonly faults: Readonly<Record<string, number>>
  readonly reached: Readonly<Record<string, number>>
}

const maxFailed = 100

/** Aggregates the reports of many seeds, in any order. */
export class Sweep {
  readonly #failed: RunReport[] = []
  readonly #unknown: number[] = []
  readonly #sums = { seeds: 0, virtualMs: 0, steps: 0, calls: 0, entries: 0 }
  readonly #faults: Record<string, number> = {}
  readonly #reached: Record<string, number> = {}

  /** The number of seeds that were run. */
  get seeds(): number {
    return this.#sums.seeds
  }

  /** Whether any seed has failed. */
  get hasFailed(): boolean {
    return this.#failed.length > 0
  }

  /** The total simulated time, in milliseconds. */
  get virtualMs(): number {
    return this.#sums.virtualMs
  }

  /** Adds the report of one seed. */
  add(report: RunReport): void {
    const { virtualMs, steps, calls, entries } = report
    addCounts(this.#sums, { seeds: 1, virtualMs, steps, calls, entries })
    addCounts(this.#faults, report.faults)
    addCounts(this.#reached, report.reached)
    if (report.verdict === 'unknown') this.#unknown.push(report.seed)
    if (report.verdict === 'violation' && this.#failed.length < maxFailed) this.#failed.push(report)
  }

  /** Returns the combined results so far. */
  summary(): SweepSummary {
    const failed = this.#failed.sort((a, b) => a.seed - b.seed)
    const unknown = this.#unknown.sort((a, b) => a - b)
    return { ...this.#sums, failed, unknown, faults: this.#faults, reached: this.#reached }
  }
}

function addCounts(sums: Record<string, number>, counts: Readonly<Record<string, number>>): void {
  for (const [name, count] of Object.entries(counts)) sums[name] = (sums[name] ?? 0) + count
}
