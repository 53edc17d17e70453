import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { EraseStream } from '../../../core/block/run-output.ts'
import { withinTime } from '../../../core/block/within-time.ts'
import { hasEnded, placeOf, runNumberOf, type RunRecord, stepKeyOf } from '../model/run-record.ts'
import { erasePeriod, keptPeriods, readPeriod } from '../commits/periods.ts'
import { updateIdIn } from '../model/values.ts'
import { ifUnchanged, type RunStore } from '../storage/run-store.ts'
import type { SqlSteps } from '../sql/sql-steps.ts'

/** The dependencies and progress of one call of `Workflow.erase`. */
interface Erasure {
  readonly runs: RunStore
  readonly world: World
  /** One for each of the caller's `databases`. */
  readonly tables: readonly SqlSteps<unknown>[] | undefined
  readonly eraseStream: EraseStream | undefined
  /** The names of the streams that are erased already, or that the caller erases. */
  readonly doneStreams: Set<string | undefined>
}

const sqlTimeoutMs = 30_000

/**
 * Deletes an ended run. Its earlier runs, children and replies go first, so that a repeat after a crash finds the
 * rest. With `mail`, the run is erased only if it is the child with that message id.
 */
export async function erase(
  erasure: Erasure,
  path: string,
  options: CallOptions,
  mail?: string,
): Promise<boolean> {
  const { runs } = erasure
  for (;;) {
    const run = await runs.read(path, options)
    const mayHaveStrays = mail === undefined
    if (run === undefined) return mayHaveStrays && (await erasePeriods(erasure, path, 1, options))
    const { record } = run
    if (mail !== undefined && record.origin.parent?.mail !== mail) return false
    const { name, id } = placeOf(path)
    if (!hasEnded(record))
      throw refusal('conflict', `cannot erase ${name} ${id}, because it has not ended; terminate it first`, {
        name,
        id,
      })
    await eraseBelongings(erasure, record, options)
    if (mayHaveStrays || runNumberOf(record) > 1)
      await erasePeriods(erasure, path, runNumberOf(record), options)
    if (await runs.commit(ifUnchanged(run, { do: 'erase', run }), options)) return true
  }
}

/** Erases an id's earlier runs, and returns whether there were any. They may outlive a run with a shorter `keepFor`. */
async function erasePeriods(
  erasure: Erasure,
  path: string,
  current: number,
  options: CallOptions,
): Promise<boolean> {
  let hasFound = false
  for await (const number of keptPeriods(erasure.runs, path, current)) {
    const record = await readPeriod(erasure.runs, path, number)
    if (record !== undefined) await eraseBelongings(erasure, record, options)
    await erasePeriod(erasure.runs, path, number, options)
    hasFound = true
  }
  return hasFound
}

async function eraseBelongings(erasure: Erasure, record: RunRecord, options: CallOptions): Promise<void> {
  await eraseSqlResults(erasure, record, options)
  for (const { kind, child, result = '' } of record.steps) {
    if (child !== undefined) await erase(erasure, child.path, options, child.mail)
    const id = kind === 'wait' ? updateIdIn(result) : undefined
    if (id !== undefined) await erasure.runs.commit({ changes: [{ do: 'erase-reply', id }] }, options)
  }
  const { streamName } = record.output
  if (streamName === undefined || erasure.doneStreams.has(streamName)) return
  await erasure.eraseStream?.(streamName, options)
  erasure.doneStreams.add(streamName)
}

/** Erases the results of SQL steps. Only the run's record leads to their rows, so it must be deleted after them. */
async function eraseSqlResults(
  { world, tables }: Erasure,
  record: RunRecord,
  { signal, timeoutMs = sqlTimeoutMs }: CallOptions,
): Promise<void> {
  for (const step of record.steps.filter(({ isSql }) => isSql)) {
    if (tables === undefined)
      throw invalidArgument(
        'databases',
        tables,
        `a list with the database of the SQL step "${step.name}", which holds its result`,
      )
    for (const table of tables)
      await withinTime(world, timeoutMs, signal, (limit) => table.erase(stepKeyOf(record, step), limit))
  }
}
