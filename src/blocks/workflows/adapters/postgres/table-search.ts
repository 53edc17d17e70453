import { keySegment } from '../../../../core/block/names.ts'
import { invalidArgument } from '../../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { hasEnded, isFailure, placeOf } from '../../model/run-record.ts'
import type { SearchState } from '../../model/run-states.ts'
import {
  type CountedState,
  countedStates,
  type FoundRun,
  type OpenCounts,
  type OpenRuns,
  type RunCounts,
  type RunPage,
  type RunQuery,
  type RunSearch,
} from '../../storage/run-search.ts'
import type { RunCalls } from './run-calls.ts'
import { lastOpenState, signalKinds, stateCodes as is, unresolvedOffset } from './sql/tables.ts'
import { maxWallMs } from './table-commit.ts'
import { type RunRow, runIn } from './table-run.ts'

/** The codes of these ended states, with and without unresolved effects. */
const ended = (...codes: number[]): number[] => codes.flatMap((code) => [code, code + unresolvedOffset])
const running = [is.queued, is.running, is.failing, is.parked]
const compensating = [is.compensating, is['compensating failing'], is['compensating parked']]
const endedCodes = ended(is.completed, is.aborted, is.failed, is.terminated)
const allCodes = [...running, ...compensating, ...endedCodes]

const codesOf: Readonly<Record<SearchState, readonly number[]>> = {
  open: [...running, ...compensating],
  running,
  compensating,
  failing: [is.failing, is['compensating failing']],
  parked: [is.parked, is['compensating parked']],
  completed: ended(is.completed),
  aborted: ended(is.aborted, is.failed),
  failed: ended(is.failed),
  terminated: ended(is.terminated),
  unresolved: endedCodes.filter((code) => code > is.terminated),
}

type StateCounts = Record<CountedState, number>

const pageSize = 500
/** The most statements that one page runs. */
const maxReads = 40
const maxCounted = 10_000
const fewRuns = 100
/** Quick listings reuse a count over `maxCounted` this long for each run in it: 10 s for a million. */
const reuseMsPerRun = 0.01

interface NameCounts {
  readonly name: string
  sum(codes: readonly number[]): number
  isCapped(codes: readonly number[]): boolean
}

/** By a store's connection, because each scrape of the metrics has a search of its own. */
const fullCounts = new WeakMap<object, { readonly counts: NameCounts[]; readonly untilMs: number }>()

/** Where a page ends. `part` is a start time, `open` or `ended`. */
interface Position {
  readonly part: string
  readonly name: string
  readonly id: string
}

/** The operators' listings of the runs that are stored in tables. `sql/tables.ts` has the state codes and indexes. */
export class TableSearch implements RunSearch {
  readonly #calls: RunCalls
  readonly #schema: string
  /** A SQL query for the distinct workflow names. It reads one index entry for each. */
  readonly #names: string

  constructor(calls: RunCalls) {
    const { schema } = calls.access.place
    this.#calls = calls
    this.#schema = schema
    this.#names = `with recursive names(name) as (
      select min(name) from ${schema}.runs union all select (select min(name) from ${schema}.runs where name > n.name) from names n where n.name is not null
    ) select name from names where name is not null`
  }

  async page(query: RunQuery, options: CallOptions): Promise<RunPage> {
    const runs: FoundRun[] = []
    const wanted = query.state === undefined ? allCodes : codesOf[query.state]
    const parts = query.order === 'newest' ? ['newest'] : ['open', 'ended']
    let after = positionIn(query)
    let reads = 0
    for (const part of after?.part === 'ended' ? ['ended'] : parts) {
      const codes = wanted.filter(
        (code) => part === 'newest' || part === (code <= lastOpenState ? 'open' : 'ended'),
      )
      for (let isDone = codes.length === 0; !isDone;) {
        const size = reads++ === 0 ? Math.min(query.limit, pageSize) : pageSize
        const found = await this.#read(query, codes, after, size, options)
        isDone = found.length < size
        for (const run of found) {
          if (query.matches(run.record, run.path)) runs.push(run)
          const cursor = cursorOf(query, run)
          if (runs.length === query.limit || (reads >= maxReads && run === found.at(-1)))
            return { runs, cursor }
          if (run === found.at(-1)) after = positionIn({ ...query, cursor })
        }
      }
      after = undefined
    }
    return { runs }
  }

  #read(
    query: RunQuery,
    codes: readonly number[],
    after: Position | undefined,
    size: number,
    options: CallOptions,
  ) {
    const { name, key, tags, parent, started, order } = query
    const schema = this.#schema
    const values: unknown[] = []
    const parameter = (value: unknown): string => `$${values.push(value)}`
    const isNewest = order === 'newest'
    // `r` is the table `runs`. A search by tags alone starts from `run_tags` (`t`), whose index then gives the order.
    const byTag = tags !== undefined && (key ?? parent) === undefined
    const ordered = byTag ? 't' : 'r'
    const conditions = [`r.state = any('{${codes.join()}}')`]
    if (key !== undefined) conditions.push(`r.key = ${parameter(key)}`)
    if (tags !== undefined) conditions.push(`r.tags @> ${parameter(tags)}::text[]`)
    if (byTag) conditions.push(`t.tag = ${parameter(tags[0])}`)
    const parentPlace = parent === undefined ? undefined : placeOf(parent)
    if (parentPlace)
      conditions.push(
        `r.parent_name = ${parameter(parentPlace.name)} and r.parent_id = ${parameter(parentPlace.id)}`,
      )
    const toMs = Math.min(started.toMs, isNewest && after ? Number(after.part) : Infinity)
    if (started.fromMs > -maxWallMs)
      conditions.push(`${ordered}.started_ms >= ${Math.floor(Math.min(started.fromMs, maxWallMs))}`)
    if (toMs < maxWallMs)
      conditions.push(`${ordered}.started_ms <= ${Math.floor(Math.max(toMs, -maxWallMs))}`)
    const last = after && `${parameter(after.name)}, ${parameter(after.id)}`
    if (after && isNewest)
      conditions.push(`(${ordered}.started_ms, ${ordered}.name, ${ordered}.id) < (${after.part}, ${last})`)
    else if (after) conditions.push(`(r.name, r.id) > (${last})`)
    const orderOf = (of: string): string =>
      isNewest ? `${of}.started_ms desc, ${of}.name desc, ${of}.id desc` : 'r.name, r.id'
    const from = byTag
      ? `${schema}.run_tags t join ${schema}.runs r on r.name = t.name and r.id = t.id`
      : `${schema}.runs r`
    const select = (more: string): string =>
      `select r.* from ${from} where ${[...conditions, more].join(' and ')} order by ${orderOf(ordered)} limit ${size}`
    const named = name === undefined ? undefined : `${parameter(name)}::text`
    const isOfName = named === undefined ? 'true' : `r.name = ${named}`
    const hasOrderedIndex = !isNewest || (key ?? tags ?? parent) !== undefined
    if (hasOrderedIndex) return this.#runs(select(isOfName), orderOf('r'), values, options)
    // The index is in time order only within one name and state, so this reads each such pair and merges them.
    const each = this.#namesAndStates(codes, named && `select ${named} as name`)
    const merged = `select r.* from ${each}, lateral (${select('r.name = n.name and r.state = s.code')}) r order by ${orderOf('r')} limit ${size}`
    return this.#runs(merged, orderOf('r'), values, options)
  }

  byId(prefix: string, limit: number, options: CallOptions): Promise<FoundRun[]> {
    keySegment('prefix', prefix)
    // chr(1114111) is the highest code point, so the range holds all ids with the prefix.
    const ofName = `select * from ${this.#schema}.runs where name = n.name and id >= $1 and id < $1 || chr(1114111) order by id limit $2`
    const order = 'length(r.id), r.name, r.id'
    const rows = `select r.* from (${this.#names}) n, lateral (${ofName}) r order by ${order} limit $2`
    return this.#runs(rows, order, [prefix, limit], options)
  }

  async names(options: CallOptions): Promise<string[]> {
    return await this.#list<string>(this.#names, [], options)
  }

  async counts(options: CallOptions): Promise<RunCounts[]> {
    return (await this.#count(allCodes, maxCounted, options)).map(({ name, sum, isCapped }) => ({
      name,
      ...(Object.fromEntries(countedStates.map((state) => [state, sum(codesOf[state])])) as StateCounts),
      queued: sum([is.queued]),
      capped: countedStates.filter((state) => isCapped(codesOf[state])),
    }))
  }

  async unfinished(limit: number, isQuick: boolean, options: CallOptions): Promise<OpenRuns> {
    const found = await (isQuick ? this.#countQuickly(options) : this.#count(codesOf.open, null, options))
    const counts = found.map(({ name, sum }) => ({
      ...{ name, open: sum(codesOf.open), failing: sum(codesOf.failing), parked: sum(codesOf.parked) },
    }))
    const order = `r.state not in (${codesOf.parked.join()}), r.state not in (${codesOf.failing.join()}), r.started_ms`
    const oldest = `select * from ${this.#schema}.runs where name = n.name and state = s.code order by started_ms limit $1`
    const rows = `select r.* from ${this.#namesAndStates(codesOf.open)}, lateral (${oldest}) r order by ${order} limit $1`
    const runs = limit === 0 ? [] : await this.#runs(rows, order, [limit], options)
    return { counts: counts.filter(({ open }) => open > 0), runs }
  }

  async parked(options: CallOptions): Promise<readonly Pick<OpenCounts, 'name' | 'parked'>[]> {
    const counts = await this.#count(codesOf.parked, null, options)
    return counts.map(({ name, sum }) => ({ name, parked: sum(codesOf.parked) }))
  }

  async lastFailed(options: CallOptions): Promise<FoundRun[]> {
    const schema = this.#schema
    const newest = `select * from ${schema}.runs where name = n.name and state = s.code order by started_ms desc limit ${fewRuns}`
    const isCancelled = `exists (select from ${schema}.run_signals c where c.name = r.name and c.id = r.id and c.kind = ${signalKinds.cancel})`
    const ofNames = `select r.name, r.id from ${this.#namesAndStates(codesOf.aborted)}, lateral (${newest}) r`
    // A run that has lived for years is not among the newest when it fails.
    const lastEnded = `select name, id from ${schema}.runs where expires_ms is not null order by expires_ms desc limit ${fewRuns}`
    const row = `select * from ${schema}.runs where name = k.name and id = k.id limit 1`
    const rows = `select r.* from (${ofNames} union (${lastEnded})) k, lateral (${row}) r
      where r.state in (${codesOf.aborted.join()}) and not ${isCancelled} order by expires_ms desc limit ${fewRuns}`
    const aborted = await this.#runs(rows, 'r.expires_ms desc', [], options)
    return aborted.filter(({ record }) => isFailure(record))
  }

  async receipts(prefix: string, limit: number, options?: CallOptions): Promise<object[]> {
    const rows = `select body from ${this.#schema}.run_receipts where not is_reply and id >= $1 and id < $1 || chr(127) order by id limit $2`
    return (await this.#list<string>(rows, [prefix, limit], options)).map(
      (body) => JSON.parse(body) as object,
    )
  }

  /** A SQL source with a row for each pair of a workflow's name (`n.name`) and a state code (`s.code`). */
  #namesAndStates(codes: readonly number[], names = this.#names): string {
    return `(${names}) n, unnest('{${codes.join()}}'::smallint[]) s(code)`
  }

  /** Counts the open runs. A full count reads an index entry for each, so only small counts are always fresh. */
  async #countQuickly(options: CallOptions): Promise<Omit<NameCounts, 'isCapped'>[]> {
    const fresh = await this.#count(codesOf.open, maxCounted, options)
    if (!fresh.some(({ isCapped }) => isCapped(codesOf.open))) return fresh
    const { world, connection } = this.#calls.access
    const nowMs = world.clock.monotonicMs()
    const last = fullCounts.get(connection)
    if (last === undefined || nowMs >= last.untilMs) {
      const counts = await this.#count(codesOf.open, null, options)
      const runs = counts.reduce((total, { sum }) => total + sum(codesOf.open), 0)
      fullCounts.set(connection, { counts, untilMs: nowMs + runs * reuseMsPerRun })
      return counts
    }
    return fresh.map(({ name, sum, isCapped }) => {
      const full = last.counts.find((each) => each.name === name)
      const sumOf = (codes: readonly number[]): number =>
        isCapped(codes) ? Math.max(sum(codes), full?.sum(codes) ?? 0) : sum(codes)
      return { name, sum: sumOf }
    })
  }

  async #count(codes: readonly number[], max: number | null, options: CallOptions): Promise<NameCounts[]> {
    const count = `select count(*) from (select from ${this.#schema}.runs where name = n.name and state = s.code limit $1) some_runs`
    const rows = `select json_build_array(n.name, json_object_agg(s.code, (${count}))) from ${this.#namesAndStates(codes)} group by n.name order by n.name`
    const found = await this.#list<[name: string, countsByCode: Record<number, number>]>(rows, [max], options)
    return found.map(([name, counts]) => ({
      name,
      sum: (some) => some.reduce((total, code) => total + (counts[code] ?? 0), 0),
      isCapped: (some) => some.some((code) => counts[code] === max),
    }))
  }

  async #runs(rows: string, order: string, values: unknown[], options: CallOptions): Promise<FoundRun[]> {
    const heads = `select ${this.#schema}.run_json(r::${this.#schema}.runs, false) from (${rows}) r order by ${order}`
    return (await this.#list<RunRow>(heads, values, options)).map(runIn)
  }

  /** The values of a query with one column. */
  #list<Value>(query: string, values: unknown[], options?: CallOptions): Promise<Value[]> {
    return this.#calls.select(`to_json(array(${query}))`, values, options) as Promise<Value[]>
  }
}

function cursorOf({ order }: RunQuery, { path, record }: FoundRun): string {
  if (order === 'newest') return `at/${Math.floor(record.timing.startMs)}/${path}`
  return `${hasEnded(record) ? 'ended' : 'open'}/${path}`
}

function positionIn({ cursor, order }: RunQuery): Position | undefined {
  if (cursor === undefined) return undefined
  const form = order === 'newest' ? /^at\/(-?\d{1,16})\/([!-~]+)$/ : /^(open|ended)\/([!-~]+)$/
  const [, part, path = ''] = form.exec(cursor) ?? []
  try {
    if (part !== undefined && !path.includes('%00')) return { part, ...placeOf(path) }
  } catch {
    // Its escapes are malformed.
  }
  throw invalidArgument('cursor', cursor, 'the cursor of an earlier page')
}
