// The part of `althing upgrade` that moves a PostgreSQL store's workflow runs from keys (format level 1) to tables.
import { prefixRange, textFromByteString } from '../../../../core/base/bytes.ts'
import { decorated } from '../../../../core/base/decorated.ts'
import { objectFromBytes } from '../../../../core/base/json-bytes.ts'
import { errorText } from '../../../../core/base/error-text.ts'
import { putJson } from '../../../../core/block/key-operations.ts'
import { AlthingError, asAlthingError } from '../../../../core/contracts/errors.ts'
import { formatLevelKey } from '../../../../core/contracts/format-level.ts'
import type { FormatStep } from '../../../../core/contracts/format-step.ts'
import type { KeyValue, Store } from '../../../../core/contracts/store.ts'
import { inChunks } from '../../../../core/messages/in-chunks.ts'
import type { RecordValue } from '../keys/stored-record.ts'
import { keys } from '../keys/run-keys.ts'
import { deleteLeftovers, takeOut } from '../keys/take-out.ts'
import { withRunLevel } from './run-level.ts'
import { type LevelParts, runFormatOf } from '../../storage/run-tables.ts'
import { countRecords } from '../keys/state-index.ts'

interface RunKey {
  readonly key: string
  readonly path: string
}

/** A batch of runs moves in one transaction, which holds the store's lock. It has up to 32 runs, and about 2 MiB. */
const runsAtOnce = 32
const bytesPerRun = 64 * 1024
const pageBytes = 96 * 1024
const pagesAtOnce = 8
const timeoutMs = 300_000
const maxNamed = 10
/** Errors with these codes concern the whole store, and not a single run. */
const outages = ['unavailable', 'timeout', 'overloaded', 'closed', 'no-space', 'permission-denied']

export const runsToTables: FormatStep = {
  level: 2,
  items: 'workflow runs',
  place: 'tables',
  async open(parts) {
    const format = await runFormatOf(parts.store)
    return (
      format && {
        obstacle: async () => (await format.obstacle()) ?? (await format.harm()),
        rehearse: async () => (await format.rehearse()) === 'raised',
        findDamage: () => findDamage(parts),
        count: () => countRecords(forSlowLink(parts.store)),
        raise: async () => (await format.raise(false)) === 'raised',
        move: (report) => moveAllRuns(parts, report),
      }
    )
  },
}

/**
 * Moves all runs, once the level is raised. Any number of processes may do so, and may stop at any point. If some
 * runs cannot move, it moves the others, and rejects with `corrupt`.
 */
export function moveAllRuns(parts: LevelParts, report: (moved: number) => void): Promise<void> {
  const store = forSlowLink(parts.store)
  return withRunLevel({ ...parts, store, timeoutMs }, async (level) => {
    if ((await level.refresh()) === undefined || !level.hasKeys) return
    let moved = 0
    const move = ({ path }: RunKey): Promise<void> => level.move(path)
    const addMoved = (count: number): void => report((moved += count))
    await inBatches(store, move, { report: addMoved })
    // One bad run may have failed a whole transaction, so each that is left gets its own.
    const moveAlone = async (run: RunKey): Promise<void> => {
      await move(run)
      if ((await store.range({ key: run.key, countOnly: true })).count > 0)
        throw new Error('the tables refused it')
    }
    const stuck = await inBatches(store, moveAlone, { report: addMoved, maxCount: 1 })
    if (stuck.length > 0) {
      // The operator must now repair those keys, which the tables' trigger allows only since its latest migration.
      await (await runFormatOf(parts.store))?.prepare()
      const message = `all workflow runs have moved, except: ${withAdvice(stuck)}`
      throw new AlthingError('corrupt', message, { details: { stuck: stuck.length } })
    }
    await deleteLeftovers(store)
    await store.txn({ then: [putJson(formatLevelKey, { level: runsToTables.level })] })
  })
}

/** Reads every run as a move would, and describes those that cannot be read. */
async function findDamage(parts: LevelParts): Promise<string | undefined> {
  const store = forSlowLink(parts.store)
  const damaged = await withRunLevel({ ...parts, store }, ({ keys }) =>
    inBatches(store, ({ path }) => takeOut(store, keys, path)),
  )
  return damaged.length === 0 ? undefined : `these workflow runs cannot move: ${withAdvice(damaged)}`
}

/** Reads histories in small pages with a long timeout, since a large one may exceed the store's or server's limits. */
function forSlowLink(store: Store): Store {
  return decorated(store, {
    range: (request, options) => {
      const isPages = request.key.startsWith(keys.history) && request.end !== undefined && !request.keysOnly
      const paged = isPages && request.limit === undefined ? { ...request, limit: pagesAtOnce } : request
      return store.range(paged, { ...options, timeoutMs })
    },
  })
}

/** Calls `work` for each run in the keys, in smaller batches after a timeout. Returns the failed runs and errors. */
async function inBatches(
  store: Store,
  work: (run: RunKey) => Promise<unknown>,
  { report = () => {}, maxCount = runsAtOnce }: { report?: (count: number) => void; maxCount?: number } = {},
): Promise<string[]> {
  const failed: string[] = []
  let limit = maxCount
  for (const prefix of [keys.open, keys.ended])
    for (let { key, end } = prefixRange(prefix), more = true; more;)
      try {
        const page = await store.range({ key, end, limit, skipCount: true })
        for (const kvs of inChunks(page.kvs, estimatedBytes, { bytesMax: limit * bytesPerRun })) {
          const runs = kvs.map((kv) => ({ key: kv.key, path: kv.key.slice(prefix.length) }))
          const failures = (await Promise.allSettled(runs.map(work))).flatMap((end, i) =>
            end.status === 'rejected'
              ? `${textFromByteString(kvs[i]?.key ?? '')} (${failureOfRun(end.reason)})`
              : [],
          )
          failed.push(...failures)
          if (failures.length < runs.length) report(runs.length - failures.length)
          key = `${kvs.at(-1)?.key}\0`
        }
        more = page.more
      } catch (error) {
        if (limit === 1 || !['timeout', 'unavailable'].includes(asAlthingError(error).code)) throw error
        limit = Math.ceil(limit / 4)
      }
  return failed
}

function estimatedBytes({ value }: KeyValue): number {
  const { pages } = objectFromBytes<RecordValue>(value) ?? {}
  return value.length + (typeof pages === 'number' ? pages * pageBytes : 0)
}

/** The text of one run's error. An outage of the store is rethrown. */
function failureOfRun(error: unknown): string {
  if (outages.includes(asAlthingError(error).code)) throw error
  return errorText(error)
}

function withAdvice(runs: readonly string[]): string {
  const more = runs.length > maxNamed ? `; and ${runs.length - maxNamed} more` : ''
  return `${runs.slice(0, maxNamed).join('; ')}${more}. Repair each of these keys with \`althing put KEY VALUE --force\`, or give up its run with \`althing del KEY --force\`. Then run \`althing upgrade\` again`
}
