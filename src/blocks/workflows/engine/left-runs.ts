// A run that a newer Althing began may depend on behaviour that this one lacks. So it is left to a newer worker.
import { digestOf } from '../../../core/block/digest.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { LeftToOthers } from '../storage/run-jobs.ts'
import type { RunParts } from '../commits/run-parts.ts'
import { placeOf } from '../model/run-record.ts'
import type { RunSearch } from '../storage/run-search.ts'

/** The latest run of one workflow that a worker has left. */
export interface LeftRun {
  readonly name: string
  readonly id: string
  /** The version of Althing that it needs. */
  readonly setting: string
  readonly atMs: number
}

const receiptPrefix = 'left-'
const reportEveryMs = 30_000
const maxNames = 100

/** Puts the jobs of such runs back. It tells the log and `doctor`, at most twice a minute for each workflow. */
export class LeftRuns {
  readonly #parts: RunParts
  readonly #reportedMs = new Map<string, number>()

  constructor(parts: RunParts) {
    this.#parts = parts
  }

  async leave(path: string, setting: string): Promise<never> {
    const { runs, world } = this.#parts
    const { name, id } = placeOf(path)
    const atMs = world.clock.wallMs()
    const message = `a workflow needs Althing ${setting} or later; leaving it to a newer worker`
    if (atMs >= (this.#reportedMs.get(name) ?? -Infinity) + reportEveryMs) {
      this.#reportedMs.set(name, atMs)
      world.logger.log('warn', message, { workflow: name, id })
      const value: LeftRun = { name, id, setting, atMs }
      const untilMs = atMs + 2 * reportEveryMs
      await runs.commit({ changes: [{ do: 'receipt', id: receiptPrefix + digestOf(name), value, untilMs }] })
    }
    throw new LeftToOthers(message)
  }
}

/** The runs that some worker has left within the last minute. */
export async function leftRuns(search: RunSearch, nowMs: number, options: CallOptions): Promise<LeftRun[]> {
  const reports = (await search.receipts(receiptPrefix, maxNames, options)) as LeftRun[]
  return reports.filter(({ atMs }) => nowMs < atMs + 2 * reportEveryMs)
}
