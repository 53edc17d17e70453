import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { withinTime } from '../../../core/block/within-time.ts'
import { hasEnded, placeOf, type RunRecord, stepKeyOf } from '../model/run-record.ts'
import type { RunStore } from '../storage/run-store.ts'
import type { SqlSteps } from '../sql/sql-steps.ts'

interface Erasure {
  readonly runs: RunStore
  readonly world: World
  /** One for each of the caller's `databases`. */
  readonly tables: readonly SqlSteps<unknown>[] | undefined
}

const sqlTimeoutMs = 30_000

/** The result of a step that took an update begins with the id of its reply. */
export const updateId = /^\{"id":"([\da-f]{64})"/

/** Deletes an ended workflow, after its children and replies, so that a repeat finds the rest. `mail` identifies a child. */
export async function erase(
  erasure: Erasure,
  path: string,
  options: CallOptions,
  mail?: string,
): Promise<boolean> {
  const { runs } = erasure
  for (;;) {
    const run = await runs.read(path, options)
    if (run === undefined) return false
    const { record } = run
    if (mail !== undefined && record.parent?.mail !== mail) return false
    const { name, id } = placeOf(path)
    if (!hasEnded(record))
      throw refusal('conflict', `cannot erase ${name} ${id}, because it has not ended; terminate it first`, {
        name,
        id,
      })
    await eraseSqlResults(erasure, record, options)
    for (const { kind, child, result = '' } of record.steps) {
      if (child !== undefined) await erase(erasure, child.path, options, child.mail)
      const reply = kind === 'wait' ? updateId.exec(result)?.[1] : undefined
      if (reply !== undefined) await runs.commit({ changes: [{ do: 'erase-reply', id: reply }] }, options)
    }
    if (await runs.commit({ expect: [{ is: 'unchanged', run }], changes: [{ do: 'erase', run }] }, options))
      return true
  }
}

/** Only the saga's record leads to these rows, so it must outlive them. */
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
