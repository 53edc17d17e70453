import type { CallOptions } from '../../../core/contracts/store.ts'
import type { RunRecord } from '../model/run-record.ts'
import type { SearchState } from '../model/run-states.ts'

export interface FoundRun {
  readonly path: string
  /** It may lack older steps. */
  readonly record: RunRecord
}

export const anyTime = { fromMs: -Infinity, toMs: Infinity }

/** A checked search. */
export interface RunQuery {
  readonly name?: string | undefined
  readonly state?: SearchState | undefined
  /** Its `turn.key`. */
  readonly key?: string | undefined
  /** It has all of these. Never empty. */
  readonly tags?: readonly string[] | undefined
  /** The path of its parent. */
  readonly parent?: string | undefined
  /** Bounds of its `atMs`, both included. They may be infinite. */
  readonly started: { readonly fromMs: number; readonly toMs: number }
  /** `newest`: by `atMs`, descending; the store orders ties. Otherwise unfinished runs first, then by name and id. */
  readonly order?: 'newest' | undefined
  /** Judges each candidate, by the fields above too. A store uses those only to read less. */
  matches(record: RunRecord): boolean
  readonly limit: number
  readonly cursor?: string | undefined
}

export interface RunPage {
  readonly runs: readonly FoundRun[]
  readonly cursor?: string
}

export interface OpenCounts {
  readonly name: string
  readonly open: number
  readonly failing: number
  readonly parked: number
}

export const countedStates = [
  'running',
  'failing',
  'parked',
  'compensating',
  'completed',
  'aborted',
  'terminated',
] as const satisfies readonly SearchState[]

export type CountedState = (typeof countedStates)[number]

/** How many runs of one name a search for each state finds. So a failing or parked run also counts as running or compensating. */
export interface RunCounts extends Readonly<Record<CountedState, number>> {
  readonly name: string
  /** The running ones that wait for their key's turn. Absent if the store cannot tell cheaply. */
  readonly queued?: number | undefined
  /** The states whose counts are only lower bounds, because the store stopped counting. */
  readonly capped: readonly CountedState[]
}

export interface OpenRuns {
  readonly counts: readonly OpenCounts[]
  /** Parked ones first, then failing ones, then the oldest. */
  readonly runs: readonly FoundRun[]
}

/** The part of `RunStore` that reads many runs. */
export interface RunSearch {
  /** One call reads a bounded amount, so a page may be short and still have a cursor. Throws `invalid-argument`. */
  page(query: RunQuery, options: CallOptions): Promise<RunPage>
  /** Runs of any name whose id begins so, shortest id first. */
  byId(prefix: string, limit: number, options: CallOptions): Promise<FoundRun[]>
  /** The names that have a stored run. */
  names(options: CallOptions): Promise<string[]>
  /** For each name that has a stored run, by name. The cost does not grow with the number of runs. */
  counts(options: CallOptions): Promise<RunCounts[]>
  /** With `isQuick`, the cost is bounded, and the runs need not be the oldest. */
  unfinished(limit: number, isQuick: boolean, options: CallOptions): Promise<OpenRuns>
  /** Costs the same however many runs are open. */
  parked(options: CallOptions): Promise<readonly Pick<OpenCounts, 'name' | 'parked'>[]>
  /** The failed runs that nobody has cancelled since, among a bounded number of those that expire last. */
  lastFailed(options: CallOptions): Promise<FoundRun[]>
  /** The values of the first receipts whose ids begin so. Some may be past their time. */
  receipts(prefix: string, limit: number, options?: CallOptions): Promise<object[]>
}
