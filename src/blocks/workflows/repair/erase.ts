// Erases a workflow and all the data that its runs have left. One workflow id, stored at a `path`, can have several
// runs in turn, numbered from 1. The current run is at the path. Earlier runs, called periods, are stored separately.
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { EraseStream } from '../../../core/block/run-output.ts'
import { withinTime } from '../../../core/block/within-time.ts'
import { hasEnded, placeOf, type Remnant, runNumberOf, type RunRecord } from '../model/run-record.ts'
import { erasePeriod, keptPeriods, readPeriod } from '../commits/periods.ts'
import { remnantsOf } from '../model/remnants.ts'
import { ifUnchanged, type RunStore } from '../storage/run-store.ts'
import type { SqlSteps } from '../sql/sql-steps.ts'

/** The dependencies and progress of one call of `Workflow.erase`. */
interface Erasure {
  readonly runs: RunStore
  readonly world: World
  /** The tables with the results of SQL steps: one for each of the caller's `databases`, if it passed that option. */
  readonly tables: readonly SqlSteps<unknown>[] | undefined
  /** Erases the live stream to which a run wrote its output. */
  readonly eraseStream: EraseStream | undefined
  /** The names of the streams that are erased already, or that the caller erases. */
  readonly doneStreams: Set<string | undefined>
}

const sqlTimeoutMs = 30_000

/**
 * Deletes the ended run at `path`, and returns whether there was anything to erase. The run's record goes last, so
 * that a repeat after a crash still finds the rest.
 *
 * A parent that erases its child passes `childMail`, the id of the message by which that child reports its end. It
 * tells the child apart from an unrelated run that has reused the path, which must stay.
 */
export async function erase(
  erasure: Erasure,
  path: string,
  options: CallOptions,
  childMail?: string,
): Promise<boolean> {
  const { runs } = erasure
  const isChild = childMail !== undefined
  // Start over whenever the run changes between the read and the final commit.
  for (;;) {
    const run = await runs.read(path, options)
    // Earlier runs may outlive the current one, if it had a shorter `keepFor`.
    if (run === undefined) return !isChild && (await eraseEarlierRuns(erasure, path, 1, options))
    const { record } = run
    if (isChild && record.origin.parent?.mail !== childMail) return false
    const { name, id } = placeOf(path)
    if (!hasEnded(record))
      throw refusal('conflict', `cannot erase ${name} ${id}, because it has not ended; terminate it first`, {
        name,
        id,
      })
    await eraseDataOf(erasure, record, options)
    // Even run 1 may have earlier runs, if the id expired and began again. But those are not a child's own.
    const runNumber = runNumberOf(record)
    const mayHaveOwnPeriods = !isChild || runNumber > 1 || record.effects.discarded !== undefined
    if (mayHaveOwnPeriods) await eraseEarlierRuns(erasure, path, runNumber, options)
    if (await runs.commit(ifUnchanged(run, { do: 'erase', run }), options)) return true
  }
}

/** Erases the earlier runs that are still stored for a path, and returns whether there were any. */
async function eraseEarlierRuns(
  erasure: Erasure,
  path: string,
  currentRunNumber: number,
  options: CallOptions,
): Promise<boolean> {
  let hasErased = false
  for await (const number of keptPeriods(erasure.runs, path, currentRunNumber)) {
    const record = await readPeriod(erasure.runs, path, number)
    if (record !== undefined) await eraseDataOf(erasure, record, options)
    await erasePeriod(erasure.runs, path, number, options)
    hasErased = true
  }
  return hasErased
}

/** Erases what a run has outside its record: SQL results, children, replies to updates, and its output stream. */
async function eraseDataOf(erasure: Erasure, record: RunRecord, options: CallOptions): Promise<void> {
  const remnants = remnantsOf(record)
  await eraseSqlResults(erasure, remnants, options)
  for (const [kind, id, mail] of remnants) {
    if (kind === 'child') await erase(erasure, id, options, mail)
    if (kind === 'reply') await erasure.runs.commit({ changes: [{ do: 'erase-reply', id }] }, options)
  }
  const { streamName } = record.output
  if (streamName === undefined || erasure.doneStreams.has(streamName)) return
  await erasure.eraseStream?.(streamName, options)
  erasure.doneStreams.add(streamName)
}

/** Erases the results of SQL steps. Only the run's record leads to their rows, so it must be deleted after them. */
async function eraseSqlResults(
  { world, tables }: Erasure,
  remnants: readonly Remnant[],
  { signal, timeoutMs = sqlTimeoutMs }: CallOptions,
): Promise<void> {
  for (const [, key, step] of remnants.filter(([kind]) => kind === 'sql')) {
    if (tables === undefined)
      throw invalidArgument(
        'databases',
        tables,
        `a list with the database of the SQL step "${step}", which holds its result`,
      )
    for (const table of tables) await withinTime(world, timeoutMs, signal, (limit) => table.erase(key, limit))
  }
}
