import { keySegment } from '../../../../core/block/names.ts'
import { invalidArgument } from '../../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { hasEnded, isFailure, placeOf } from '../../model/run-record.ts'
import type { SearchState } from '../../model/run-states.ts'
import {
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
import { type RunRow, runIn } from './table-run.ts'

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

const pageSize = 500
/** The most statements that one page runs. */
const maxReads = 40
const maxCounted = 10_000
const fewRuns = 100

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
      const codes = wanted.filter((code) => part === 'newest' || code <= lastOpenState === (part === 'open'))
      for (let isDone = codes.length === 0; !isDone; ) {
        const size = reads++ === 0 ? Math.min(query.limit, pageSize) : pageSize
        const found = await this.#read(query, codes, after, size, options)
        isDone = found.length < size
        for (const run of found) {
          if (query.matches(run.record)) runs.push(run)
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
    const byTag = tags !== undefined && (key ?? parent) === undefined
    const at = byTag ? 't' : 'r'
    const terms = [`r.state = any('{${codes.join()}}')`]
    if (key !== undefined) terms.push(`r.key = ${parameter(key)}`)
    if (tags !== undefined) terms.push(`r.tags @> ${parameter(tags)}::text[]`)
    if (byTag) terms.push(`t.tag = ${parameter(tags[0])}`)
    if (parent !== undefined)
      terms.push(
        `r.parent_name = ${parameter(placeOf(parent).name)} and r.parent_id = ${parameter(placeOf(parent).id)}`,
      )
    const toMs = Math.min(started.toMs, isNewest && after ? Number(after.part) : Infinity)
    if (started.fromMs > -8e15)
      terms.push(`${at}.started_ms >= ${Math.floor(Math.min(started.fromMs, 8e15))}`)
    if (toMs < 8e15) terms.push(`${at}.started_ms <= ${Math.floor(Math.max(toMs, -8e15))}`)
    const last = after && `${parameter(after.name)}, ${parameter(after.id)}`
    if (after)
      terms.push(
        isNewest
          ? `(${at}.started_ms, ${at}.name, ${at}.id) < (${after.part}, ${last})`
          : `(r.name, r.id) > (${last})`,
      )
    const orderOf = (of: string): string =>
      isNewest ? `${of}.started_ms desc, ${of}.name desc, ${of}.id desc` : 'r.name, r.id'
    const from = byTag
      ? `${schema}.run_tags t join ${schema}.runs r on r.name = t.name and r.id = t.id`
      : `${schema}.runs r`
    const select = (more: string): string =>
      `select r.* from ${from} where ${[...terms, more].join(' and ')} order by ${orderOf(at)} limit ${size}`
    const named = name === undefined ? undefined : `${parameter(name)}::text`
    if (!isNewest || (key ?? tags ?? parent) !== undefined)
      return this.#runs(
        select(named === undefined ? 'true' : `r.name = ${named}`),
        orderOf('r'),
        values,
        options,
      )
    // The index is in time order only within one name and state.
    const each = `(${named === undefined ? this.#names : `select ${named} as name`}) n, unnest('{${codes.join()}}'::smallint[]) s(code)`
    const merged = `select r.* from ${each}, lateral (${select('r.name = n.name and r.state = s.code')}) r order by ${orderOf('r')} limit ${size}`
    return this.#runs(merged, orderOf('r'), values, options)
  }

  byId(prefix: string, limit: number, options: CallOptions): Promise<FoundRun[]> {
    keySegment('prefix', prefix)
    const ofName = `select * from ${this.#schema}.runs where name = n.name and id >= $1 and id < $1 || chr(1114111) order by id limit $2`
    const order = 'length(r.id), r.name, r.id'
    const rows = `select r.* from (${this.#names}) n, lateral (${ofName}) r order by ${order} limit $2`
    return this.#runs(rows, order, [prefix, limit], options)
  }

  async names(options: CallOptions): Promise<string[]> {
    return (await this.#calls.select(`to_json(array(${this.#names}))`, [], options)) as string[]
  }

  async counts(options: CallOptions): Promise<RunCounts[]> {
    return (await this.#count(allCodes, maxCounted, options)).map(({ name, sum, isCapped }) => ({
      name,
      ...(Object.fromEntries(countedStates.map((state) => [state, sum(codesOf[state])])) as Record<
        (typeof countedStates)[number],
        number
      >),
      queued: sum([is.queued]),
      capped: countedStates.filter((state) => isCapped(codesOf[state])),
    }))
  }

  async unfinished(limit: number, _: boolean, options: CallOptions): Promise<OpenRuns> {
    const counts = (await this.#count(codesOf.open, null, options)).map(({ name, sum }) => ({
      ...{ name, open: sum(codesOf.open), failing: sum(codesOf.failing), parked: sum(codesOf.parked) },
    }))
    const order = `r.state not in (${codesOf.parked.join()}), r.state not in (${codesOf.failing.join()}), r.started_ms`
    const oldest = `select * from ${this.#schema}.runs where name = n.name and state = s.code order by started_ms limit $1`
    const rows = `select r.* from ${this.#each(codesOf.open)}, lateral (${oldest}) r order by ${order} limit $1`
    const runs = limit === 0 ? [] : await this.#runs(rows, order, [limit], options)
    return { counts: counts.filter(({ open }) => open > 0), runs }
  }

  async parked(options: CallOptions): Promise<readonly Pick<OpenCounts, 'name' | 'parked'>[]> {
    return (await this.#count(codesOf.parked, null, options)).map(({ name, sum }) => ({
      name,
      parked: sum(codesOf.parked),
    }))
  }

  async lastFailed(options: CallOptions): Promise<FoundRun[]> {
    const schema = this.#schema
    const newest = `select * from ${schema}.runs where name = n.name and state = s.code order by started_ms desc limit ${fewRuns}`
    const isCancelled = `exists (select from ${schema}.run_signals c where c.name = r.name and c.id = r.id and c.kind = ${signalKinds.cancel})`
    const ofNames = `select r.name, r.id from ${this.#each(codesOf.aborted)}, lateral (${newest}) r`
    // A run that has lived for years is not among the newest when it fails.
    const lastEnded = `select name, id from ${schema}.runs where expires_ms is not null order by expires_ms desc limit ${fewRuns}`
    const row = `select * from ${schema}.runs where name = k.name and id = k.id limit 1`
    const rows = `select r.* from (${ofNames} union (${lastEnded})) k, lateral (${row}) r
      where r.state in (${codesOf.aborted.join()}) and not ${isCancelled} order by expires_ms desc limit ${fewRuns}`
    return (await this.#runs(rows, 'r.expires_ms desc', [], options)).filter(({ record }) =>
      isFailure(record),
    )
  }

  async receipts(prefix: string, limit: number, options?: CallOptions): Promise<object[]> {
    const rows = `select body from ${this.#schema}.run_receipts where not is_reply and id >= $1 and id < $1 || chr(127) order by id limit $2`
    const bodies = (await this.#calls.select(`to_json(array(${rows}))`, [prefix, limit], options)) as string[]
    return bodies.map((body) => JSON.parse(body) as object)
  }

  #each(codes: readonly number[]): string {
    return `(${this.#names}) n, unnest('{${codes.join()}}'::smallint[]) s(code)`
  }

  async #count(codes: readonly number[], max: number | null, options: CallOptions) {
    const count = `select count(*) from (select from ${this.#schema}.runs where name = n.name and state = s.code limit $1) some_runs`
    const rows = `select json_build_array(n.name, json_object_agg(s.code, (${count}))) from ${this.#each(codes)} group by n.name order by n.name`
    const found = (await this.#calls.select(`to_json(array(${rows}))`, [max], options)) as [
      string,
      Record<number, number>,
    ][]
    return found.map(([name, counts]) => ({
      name,
      sum: (some: readonly number[]) => some.reduce((total, code) => total + (counts[code] ?? 0), 0),
      isCapped: (some: readonly number[]) => some.some((code) => counts[code] === max),
    }))
  }

  async #runs(
    rows: string,
    order: string,
    values: readonly unknown[],
    options: CallOptions,
  ): Promise<FoundRun[]> {
    const json = `to_json(array(select ${this.#schema}.run_json(r::${this.#schema}.runs, false) from (${rows}) r order by ${order}))`
    return ((await this.#calls.select(json, values, options)) as RunRow[]).map(runIn)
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
