import { prefixRange } from '../../../../core/base/bytes.ts'
import { nameOfSegment } from '../../../../core/block/names.ts'
import type { CallOptions, Store } from '../../../../core/contracts/store.ts'
import { storedSegments } from '../../../../core/messages/stored-names.ts'
import { placeOf } from '../../model/run-record.ts'
import { rareStatesOf } from '../../model/run-states.ts'
import type { FoundRun, OpenCounts, OpenRuns } from '../../storage/run-search.ts'
import { headIn, readHeads } from './paged-run.ts'
import { keys } from './run-keys.ts'
import { maxScanned } from './state-index.ts'

interface Rated extends FoundRun {
  /** 2 if the run is parked, 1 if it is failing, and otherwise 0. */
  readonly trouble: number
}

const pageSize = 500
export const fewRuns = 100

function rated({ path, record }: FoundRun): Rated {
  const states = rareStatesOf(record)
  return { path, record, trouble: states.includes('parked') ? 2 : Number(states.includes('failing')) }
}

const byUrgency = (a: Rated, b: Rated): number =>
  b.trouble - a.trouble || a.record.timing.startMs - b.record.timing.startMs

const parkedList = `${keys.index}parked/`
/** Under each of these prefixes, a run has the key `NAME/ID`. */
const lists = [parkedList, `${keys.index}failing/`, keys.open]

/** A cheaper `readUnfinished`. In a large store it reads only counts and one page, in order of name and id, not age. */
export async function summarizeUnfinished(
  store: Store,
  limit: number,
  options: CallOptions,
): Promise<OpenRuns> {
  const names = await storedSegments(store, keys.open, options)
  const counts = (await Promise.all(names.map((name) => countsOf(store, name, options)))).filter(
    ({ open }) => open > 0,
  )
  if (counts.reduce((sum, { open }) => sum + open, 0) <= maxScanned)
    return await readUnfinished(store, limit, options)
  const paths = new Set<string>()
  for (const prefix of lists) {
    if (paths.size >= limit) break
    const { kvs } = await store.range(
      { ...prefixRange(prefix), limit, keysOnly: true, skipCount: true },
      options,
    )
    for (const { key } of kvs) paths.add(key.slice(prefix.length))
  }
  const records = await readHeads(
    store,
    [...paths].slice(0, limit).map((path) => keys.open + path),
    options,
  )
  return { counts, runs: records.flatMap((run) => (run ? rated(run) : [])).sort(byUrgency) }
}

/** Counts parked runs, from the records if they are few, or else from the index. It never counts all open runs. */
export async function countParked(
  store: Store,
  options: CallOptions,
): Promise<readonly { readonly name: string; readonly parked: number }[]> {
  const first = { ...prefixRange(keys.open), limit: fewRuns, keysOnly: true, skipCount: true }
  if (!(await store.range(first, options)).more) return (await readUnfinished(store, 0, options)).counts
  return await Promise.all(
    (await storedSegments(store, parkedList, options)).map(async (segment) => {
      const range = { ...prefixRange(`${parkedList}${segment}/`), countOnly: true }
      return { name: nameOfSegment(segment), parked: (await store.range(range, options)).count }
    }),
  )
}

async function countsOf(store: Store, segment: string, options: CallOptions): Promise<OpenCounts> {
  const then = lists.map(
    (prefix) => ({ op: 'range', ...prefixRange(`${prefix}${segment}/`), countOnly: true }) as const,
  )
  const { replies } = await store.txn({ then }, options)
  const [parked = 0, failing = 0, open = 0] = replies.map((reply) => (reply.op === 'range' ? reply.count : 0))
  return { name: nameOfSegment(segment), open, failing, parked }
}

/** Reads all open records a page at a time, and keeps `limit` of them. */
export async function readUnfinished(store: Store, limit: number, options?: CallOptions): Promise<OpenRuns> {
  const counts = new Map<string, OpenCounts>()
  let runs: Rated[] = []
  for (let { key, end } = prefixRange(keys.open), more = true; more; ) {
    const page = await store.range({ key, end, limit: pageSize, skipCount: true }, options)
    const found = page.kvs.map(headIn).map(rated)
    for (const { path, trouble } of found) {
      const { name } = placeOf(path)
      const { open = 0, failing = 0, parked = 0 } = counts.get(name) ?? {}
      counts.set(name, {
        name,
        open: open + 1,
        failing: failing + Number(trouble === 1),
        parked: parked + Number(trouble === 2),
      })
    }
    runs = [...runs, ...found].sort(byUrgency).slice(0, limit)
    more = page.more && found.length > 0
    key = `${page.kvs.at(-1)?.key}\0`
  }
  return { counts: [...counts.values()], runs }
}
