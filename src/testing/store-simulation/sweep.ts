import type { RunReport } from './run-report.ts'

/** The combined results of many seeds. */
export interface SweepSummary {
  readonly seeds: number
  readonly failed: readonly RunReport[]
  /** The seeds whose history check reached a limit before deciding. */
  readonly unknown: readonly number[]
  readonly virtualMs: number
  readonly steps: number
  readonly calls: number
  readonly entries: number
  /** How often each class of faults really happened. */
  readonly faults: Readonly<Record<string, number>>
  readonly reached: Readonly<Record<string, number>>
}

const failedMax = 100

/** Aggregates the reports of many seeds, in any order. */
export class Sweep {
  readonly #failed: RunReport[] = []
  readonly #unknown: number[] = []
  readonly #sums = { seeds: 0, virtualMs: 0, steps: 0, calls: 0, entries: 0 }
  readonly #faults: Record<string, number> = {}
  readonly #reached: Record<string, number> = {}

  get seeds(): number {
    return this.#sums.seeds
  }

  get hasFailed(): boolean {
    return this.#failed.length > 0
  }

  get virtualMs(): number {
    return this.#sums.virtualMs
  }

  add(report: RunReport): void {
    const { virtualMs, steps, calls, entries } = report
    addCounts(this.#sums, { seeds: 1, virtualMs, steps, calls, entries })
    addCounts(this.#faults, report.faults)
    addCounts(this.#reached, report.reached)
    if (report.verdict === 'unknown') this.#unknown.push(report.seed)
    if (report.verdict === 'violation' && this.#failed.length < failedMax) this.#failed.push(report)
  }

  summary(): SweepSummary {
    const failed = this.#failed.sort((a, b) => a.seed - b.seed)
    const unknown = this.#unknown.sort((a, b) => a - b)
    return { ...this.#sums, failed, unknown, faults: this.#faults, reached: this.#reached }
  }
}

function addCounts(sums: Record<string, number>, counts: Readonly<Record<string, number>>): void {
  for (const [name, count] of Object.entries(counts)) sums[name] = (sums[name] ?? 0) + count
}
