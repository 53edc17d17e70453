import { prefixRange } from '../../../../core/base/bytes.ts'
import { errorText } from '../../../../core/base/error-text.ts'
import { putJson } from '../../../../core/block/key-operations.ts'
import { AlthingError, asAlthingError } from '../../../../core/contracts/errors.ts'
import { formatLevelKey } from '../../../../core/contracts/format-level.ts'
import type { FormatStep } from '../../../../core/contracts/format-step.ts'
import type { Store } from '../../../../core/contracts/store.ts'
import { keys } from '../keys/run-keys.ts'
import { deleteLeftovers } from '../keys/take-out.ts'
import { type RunLevel, withRunLevel } from './run-level.ts'
import { runFormatOf } from '../../storage/run-tables.ts'

/** So many share one transaction, which holds the store's lock. */
const runsAtOnce = 32
const maxNamed = 10
/** These failures concern the store, and no single run. */
const outages = ['unavailable', 'timeout', 'overloaded', 'closed', 'no-space', 'permission-denied']

export const runsToTables: FormatStep = {
  level: 2,
  release: '0.6',
  items: 'workflow runs',
  place: 'tables',
  async open(parts) {
    const format = await runFormatOf(parts.store)
    return (
      format && {
        obstacle: () => format.obstacle(),
        count: () => countRunsInKeys(parts.store),
        raise: async () => (await format.raise(false)) === 'raised',
        move: (report) => withRunLevel(parts, (level) => moveAllRuns(parts.store, level, report)),
      }
    )
  },
}

export async function countRunsInKeys(store: Store): Promise<number> {
  const count = async (prefix: string): Promise<number> =>
    (await store.range({ ...prefixRange(prefix), countOnly: true })).count
  return (await count(keys.open)) + (await count(keys.ended))
}

/**
 * Call it once the level is raised. Any number of processes may do so, and one may stop at any point. If some runs cannot
 * move, it moves the others, and rejects with `corrupt`.
 */
export async function moveAllRuns(
  store: Store,
  level: RunLevel,
  report: (moved: number) => void,
): Promise<void> {
  if ((await level.look()) === undefined || !level.hasKeys) return
  let moved = 0
  for await (const page of runsInKeys(store)) {
    const moves = await Promise.allSettled(page.map(({ path }) => level.move(path)))
    for (const move of moves) if (move.status === 'rejected') failureOfRun(move.reason)
    report((moved += moves.filter(({ status }) => status === 'fulfilled').length))
  }
  // One bad run may have failed a whole transaction, so each that is left gets its own.
  const stuck: string[] = []
  for await (const page of runsInKeys(store))
    for (const { key, path } of page) {
      const failure = await level.move(path).then(() => 'the tables refused it', failureOfRun)
      if ((await store.range({ key, countOnly: true })).count > 0) stuck.push(`${key} (${failure})`)
      else report(++moved)
    }
  if (stuck.length > 0) throw stuckRuns(stuck)
  await deleteLeftovers(store)
  await store.txn({ then: [putJson(formatLevelKey, { level: runsToTables.level })] })
}

async function* runsInKeys(store: Store): AsyncGenerator<{ key: string; path: string }[]> {
  for (const prefix of [keys.open, keys.ended])
    for (let { key, end } = prefixRange(prefix); ; ) {
      const { kvs } = await store.range({ key, end, limit: runsAtOnce, keysOnly: true, skipCount: true })
      if (kvs.length === 0) break
      yield kvs.map((kv) => ({ key: kv.key, path: kv.key.slice(prefix.length) }))
      key = `${kvs.at(-1)?.key}\0`
    }
}

/** Rethrows a failure of the store. */
function failureOfRun(error: unknown): string {
  if (outages.includes(asAlthingError(error).code)) throw error
  return errorText(error)
}

function stuckRuns(stuck: readonly string[]): AlthingError {
  const more = stuck.length > maxNamed ? `; and ${stuck.length - maxNamed} more` : ''
  return new AlthingError(
    'corrupt',
    `all workflow runs have moved, except: ${stuck.slice(0, maxNamed).join('; ')}${more}. Repair each of these keys, or give up its run with \`althing del KEY\`. Then run \`althing upgrade\` again`,
    { details: { stuck: stuck.length } },
  )
}
