// Converts between a run and its rows: one in `runs`, whose column `head` has the record, and one for each step.
import { markedRun, upgradeRun } from '../../migrations/upgrade-run.ts'
import { hasEnded, queuedJob, type RunRecord, type StepRecord } from '../../model/run-record.ts'
import { isSettled, rareStatesOf } from '../../model/run-states.ts'
import type { RunHead, StoredRun } from '../../storage/run-store.ts'
import { shortRunBytes } from './sql/reading.ts'
import { stateCodes, unresolvedOffset } from './sql/tables.ts'
import type { CancelReason } from '../../model/run-status.ts'
import { type FlatRun, fromFlatRun, toFlatRun } from '../../model/flat-run.ts'

/** A row as `run_json` returns it. The last three fields are absent from the head of a long run. */
export type RunRow = readonly [
  name: string,
  id: string,
  run: string,
  stamp: number,
  owner: number | null,
  cancel: CancelReason | null,
  lastSignal: number,
  bytes: number,
  head: string,
  pending: string | null,
  input?: string,
  result?: string | null,
  steps?: readonly (readonly [step: string, result: string | null])[],
]

/** The positions of some fields in a {@link RunRow}. Only a row that holds the whole run has an `input`. */
export const column = { run: 2, owner: 4, cancel: 5, lastSignal: 6, input: 10, steps: 12 } as const

/** What this process knows of the stored row of a run. */
export interface Version {
  stamp: number
  bytes: number
  /** The text of the column `head`, so that a save can skip it if it is unchanged. */
  head: string | undefined
  isParked: boolean
  tags: RunRecord['tags']
  readonly row?: RunRow
  /** The steps that this process has written since it had `row`, in order. */
  written?: StepRow[]
}

export type StepRow = readonly [index: number, step: string, result?: string | undefined]

/** Steps in flight stay in the run's row up to this size, so their retries write no rows and searches show them. */
const maxPending = 32 * 1024

export class TableRun implements StoredRun {
  readonly path: string
  readonly record: RunRecord
  readonly changed = new Set<StepRecord>()
  readonly version: Version

  constructor(path: string, record: RunRecord, version: Version) {
    this.path = path
    this.record = record
    this.version = version
  }

  get bytes(): number {
    return this.version.bytes
  }

  get isLong(): boolean {
    return this.version.bytes > shortRunBytes
  }
}

export function runIn(row: RunRow): TableRun {
  const [name, id, , stamp, , , , bytes, head, pending, input = '', result, stored = []] = row
  const byIndex = new Map<number, StepRecord>()
  for (const [text, value] of stored) {
    const step = JSON.parse(text) as StepRecord
    if (value !== null) step.result = value
    byIndex.set(step.index, step)
  }
  const unsettled = pending === null ? [] : (JSON.parse(pending) as StepRecord[])
  for (const step of unsettled) byIndex.set(step.index, step)
  const steps = [...byIndex.values()].sort((a, b) => a.index - b.index)
  const flat = Object.assign(JSON.parse(head) as FlatRun, { input, steps, result: result ?? undefined })
  const record = fromFlatRun(upgradeRun(flat))
  const isParked = rareStatesOf(record).includes('parked')
  const path = `${encodeURIComponent(name)}/${encodeURIComponent(id)}`
  const run = new TableRun(path, record, { stamp, bytes, head, isParked, tags: record.tags, row })
  for (const step of unsettled) run.changed.add(step)
  return run
}

/** The head leaves out fields that have columns or rows of their own, and those that only the keys use. */
const storedElsewhere = { input: undefined, steps: undefined, result: undefined }
const keyFields = { pages: undefined, retriedPages: undefined, until: undefined, isListed: undefined }

export function headText(record: RunRecord): string {
  return JSON.stringify(Object.assign(markedRun(toFlatRun(record)), storedElsewhere, keyFields))
}

export function stateOf(record: RunRecord): number {
  const { state, reason, hasUnresolved } = record.status
  if (hasEnded(record)) {
    const code = stateCodes[state === 'aborted' && reason === 'failed' ? reason : state]
    return hasUnresolved ? code + unresolvedOffset : code
  }
  const trouble = rareStatesOf(record).find((each) => each === 'parked' || each === 'failing')
  if (state === 'compensating')
    return stateCodes[trouble === undefined ? state : (`${state} ${trouble}` as const)]
  return stateCodes[trouble ?? (record.dispatch.job === queuedJob ? 'queued' : 'running')]
}

/**
 * Splits steps into settled or large ones, which get `rows` and are `written`, and the JSON of the column `pending`.
 */
export function storedSteps(steps: Iterable<StepRecord>) {
  const written = [] as StepRecord[]
  const rows = [] as StepRow[]
  const pendingTexts = [] as string[]
  let room = maxPending
  let bytes = 0
  const all = [...steps]
  // A failing step says why a run is in trouble, so it gets its room first.
  const failureRank = ({ error, undo }: StepRecord): number => Number((error ?? undo?.error) !== undefined)
  for (const step of all.length > 1 ? all.sort((a, b) => failureRank(b) - failureRank(a)) : all) {
    const text = isSettled(step) || (step.result?.length ?? 0) > room ? undefined : JSON.stringify(step)
    if (text !== undefined && text.length <= room) {
      room -= text.length
      pendingTexts.push(text)
      continue
    }
    const row = [step.index, JSON.stringify({ ...step, result: undefined }), step.result] as const
    bytes += row[1].length + (step.result?.length ?? 0)
    rows.push(row)
    written.push(step)
  }
  const pending = pendingTexts.length === 0 ? undefined : `[${pendingTexts.join(',')}]`
  return { written, bytes, pending, rows: rows.length === 0 ? undefined : rows }
}

/** A run that the tables have read or adopted has a version. */
type Versioned = RunHead & Partial<StoredRun> & { version?: Version; readonly listedTags?: RunRecord['tags'] }

export const versionOf = (run: Versioned): Version | undefined => run.version

/** Completes the head row of an open run, from a copy in memory that has the same stamp. */
export function withStepsOf(run: StoredRun, head: RunRow): RunRow {
  const { row, written = [] } = versionOf(run) as Version
  const steps = [...(row?.[column.steps] ?? []), ...written.map(([, step, result]) => [step, result ?? null])]
  return [...head, run.record.input.text, null, steps] as unknown as RunRow
}

/** Lets a run that was read from the keys continue in the tables. Its next save writes all its steps. */
export function adopt(run: Versioned, stamp: number): void {
  if (run.version !== undefined) return
  const { record } = run
  const isParked = rareStatesOf(record).includes('parked')
  run.version = { stamp, bytes: record.input.text.length, head: undefined, isParked, tags: run.listedTags }
  for (const step of record.steps) run.changed?.add(step)
}
