import { detached } from '../../../core/base/async-context.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { loopFailed } from '../../../core/contracts/background-failure.ts'
import { forUpkeep } from '../../../core/contracts/beat.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import { type PolicyReport, policyReportIn, reportsPrefix } from './policy-report.ts'

/** Processes often start together, so the first counts follow each other quickly. */
const pauses = { firstMs: 500, maxMs: 10_000 }
/** Reports have random keys, so the first ones are a fair sample of a larger fleet. */
const sampleSize = 32

/** Counts the processes that use each shared limit, from the reports that they publish for operators. */
export class LimitCensus {
  #counts = new Map<string, number>()
  readonly #onReports: (reports: readonly PolicyReport[]) => void

  /** Starts counting in the background. `onReports` receives the reports that each count has read. */
  constructor(
    store: Store,
    world: World,
    signal: AbortSignal,
    onReports: (reports: readonly PolicyReport[]) => void,
  ) {
    this.#onReports = onReports
    void detached(async () => {
      for (let delayMs = pauses.firstMs; ; delayMs = Math.min(pauses.maxMs, 2 * delayMs)) {
        await pause(forUpkeep(world), delayMs, signal)
        if (signal.aborted) return
        await this.#count(store, signal).catch((error: unknown) =>
          loopFailed(world, signal, 'could not count the processes that share rate limits; retrying', error),
        )
      }
    })
  }

  /** The number of processes that use a limit, as of the last successful count. */
  processesOf(limit: string): number {
    return Math.max(1, Math.round(this.#counts.get(limit) ?? 1))
  }

  async #count(store: Store, signal: AbortSignal): Promise<void> {
    const { kvs, count } = await store.range({ ...prefixRange(reportsPrefix), limit: sampleSize }, { signal })
    const counts = new Map<string, number>()
    const reports = kvs.flatMap((kv) => policyReportIn(kv) ?? [])
    for (const { limits } of reports) {
      const shared = limits.filter(({ isShared }) => isShared)
      for (const name of new Set(shared.map((limit) => limit.name)))
        counts.set(name, (counts.get(name) ?? 0) + count / kvs.length)
    }
    this.#counts = counts
    if (!signal.aborted) this.#onReports(reports)
  }
}
