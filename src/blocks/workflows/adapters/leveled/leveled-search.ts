import { invalidArgument } from '../../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { placeOf } from '../../model/run-record.ts'
import { LevelRaised, type RunLevel } from './run-level.ts'
import type {
  FoundRun,
  OpenCounts,
  OpenRuns,
  RunCounts,
  RunPage,
  RunQuery,
  RunSearch,
} from '../../storage/run-search.ts'

type Read<T> = (search: RunSearch) => Promise<T>

/**
 * The prefix of a cursor that has left the keys behind. The rest is a cursor of the tables, or empty at their start.
 */
const tablesPrefix = 'tables/'

/** Searches the keys and then the tables while runs move between them. It misses no run, but may list one twice. */
export class LeveledSearch implements RunSearch {
  readonly #level: RunLevel

  constructor(level: RunLevel) {
    this.#level = level
  }

  async page(query: RunQuery, options: CallOptions): Promise<RunPage> {
    const level = this.#level
    const { cursor, order } = query
    const tables = (await level.refresh())?.search
    const tablesCursor = cursor?.startsWith(tablesPrefix) ? cursor.slice(tablesPrefix.length) : undefined
    if (tables === undefined) {
      const page = await level.keys.search.page(query, options)
      return (await level.refresh()) === undefined ? page : await this.page(query, options)
    }
    const readsKeys = cursor === undefined ? level.hasKeys : tablesCursor === undefined
    if (order === 'newest' && readsKeys)
      return await newestOfBoth([level.keys.search, tables], query, options)
    if (readsKeys) {
      const page = await level.keys.search.page(query, options)
      if (page.cursor !== undefined || page.runs.length > 0) return { cursor: tablesPrefix, ...page }
    }
    const page = await tables.page({ ...query, cursor: tablesCursor || undefined }, options)
    return page.cursor === undefined ? page : { ...page, cursor: tablesPrefix + page.cursor }
  }

  async byId(prefix: string, limit: number, options: CallOptions): Promise<FoundRun[]> {
    const found = distinct((await this.#fromBoth((search) => search.byId(prefix, limit, options))).flat())
    return found.sort((a, b) => placeOf(a.path).id.length - placeOf(b.path).id.length).slice(0, limit)
  }

  async names(options: CallOptions): Promise<string[]> {
    return [...new Set((await this.#fromBoth((search) => search.names(options))).flat())]
  }

  async counts(options: CallOptions): Promise<RunCounts[]> {
    return summed((await this.#fromBoth((search) => search.counts(options))).flat())
  }

  async unfinished(limit: number, isQuick: boolean, options: CallOptions): Promise<OpenRuns> {
    const found = await this.#fromBoth((search) => search.unfinished(limit, isQuick, options))
    const runs = distinct(found.flatMap((each) => each.runs)).slice(0, limit)
    return { counts: summed(found.flatMap(({ counts }) => counts)), runs }
  }

  async parked(options: CallOptions): Promise<readonly Pick<OpenCounts, 'name' | 'parked'>[]> {
    return summed((await this.#fromBoth((search) => search.parked(options))).flat())
  }

  async lastFailed(options: CallOptions): Promise<FoundRun[]> {
    return distinct((await this.#fromBoth((search) => search.lastFailed(options))).flat())
  }

  async receipts(prefix: string, limit: number, options?: CallOptions): Promise<object[]> {
    return (await this.#fromBoth((search) => search.receipts(prefix, limit, options))).flat().slice(0, limit)
  }

  /** Only the keys have indexes that need repairs. */
  async sweep(nowMs: number, signal: AbortSignal): Promise<void> {
    if (this.#level.tables !== undefined) return
    await this.#level.keys.search
      .sweep(nowMs, signal)
      .catch((error: unknown) => error instanceof LevelRaised || Promise.reject(error))
  }

  async #fromBoth<T>(read: Read<T>): Promise<T[]> {
    const level = this.#level
    const ofKeys = level.hasKeys ? [await read(level.keys.search)] : []
    const tables = await level.refresh()
    return tables === undefined ? ofKeys : [...ofKeys, await read(tables.search)]
  }
}

/** Merges the newest runs of both. The cursor is a time and a path, as it was in the keys before the upgrade. */
async function newestOfBoth(
  both: readonly RunSearch[],
  query: RunQuery,
  options: CallOptions,
): Promise<RunPage> {
  const [, time, path = ''] = /^(?:both|newest)\/([\da-z]+)\/([!-~]+)$/.exec(query.cursor ?? '') ?? []
  if (query.cursor !== undefined && time === undefined)
    throw invalidArgument('cursor', query.cursor, 'the cursor of an earlier page')
  const timeOf = ({ record }: FoundRun): number => Math.floor(record.timing.startMs)
  const lastMs = time === undefined ? Infinity : Number.parseInt(time, 36)
  const started = { ...query.started, toMs: Math.min(query.started.toMs, lastMs + 1) }
  const found: FoundRun[] = []
  for (const search of both) {
    const matches: FoundRun[] = []
    // Runs of one millisecond may come in any order, so it reads past the last time that the page needs.
    for (let page: RunPage | undefined; page === undefined || page.cursor !== undefined;) {
      page = await search.page({ ...query, started, cursor: page?.cursor }, options)
      matches.push(
        ...page.runs.filter((run) => timeOf(run) < lastMs || (timeOf(run) === lastMs && run.path < path)),
      )
      const needed = matches[query.limit - 1]
      if (needed !== undefined && timeOf(matches.at(-1) as FoundRun) < timeOf(needed)) break
    }
    found.push(...matches)
  }
  const runs = distinct(found)
    .sort((a, b) => timeOf(b) - timeOf(a) || (a.path < b.path ? 1 : -1))
    .slice(0, query.limit)
  const last = runs[query.limit - 1]
  return last === undefined ? { runs } : { runs, cursor: `both/${timeOf(last).toString(36)}/${last.path}` }
}

function distinct(runs: readonly FoundRun[]): FoundRun[] {
  return [...new Map(runs.map((run) => [run.path, run])).values()]
}

/** Adds up the numbers of each name, and joins its lists. */
function summed<Counts extends { readonly name: string }>(all: readonly Counts[]): Counts[] {
  const byName = new Map<string, Record<string, unknown>>()
  for (const counts of all) {
    const sum: Record<string, unknown> = { ...counts }
    for (const [field, value] of Object.entries(byName.get(counts.name) ?? {}))
      if (typeof value === 'number') sum[field] = value + Number(sum[field] ?? 0)
      else if (Array.isArray(value))
        sum[field] = [...new Set([...(value as unknown[]), ...(sum[field] as unknown[])])]
    byName.set(counts.name, sum)
  }
  return [...byName.values()] as unknown as Counts[]
}
