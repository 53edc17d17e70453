// Counts and lists the open runs that are stored in keys, with the parked and failing ones first.
import { prefixRange } from '../../../../core/base/bytes.ts'
import { sum } from '../../../../core/base/sum.ts'
import { nameOfSegment } from '../../../../core/block/names.ts'
import { pagesIn } from '../../../../core/block/range-pages.ts'
import type { CallOptions, Store } from '../../../../core/contracts/store.ts'
import { storedSegments } from '../../../../core/messages/stored-names.ts'
import { placeOf } from '../../model/run-record.ts'
import { rareStatesOf } from '../../model/run-states.ts'
import type { FoundRun, OpenCounts, OpenRuns } from '../../storage/run-search.ts'
import { headIn, readHeads } from './paged-run.ts'
import { keys } from './run-keys.ts'
import { maxScanned } from './state-index.ts'

const urgencies = { healthy: 0, failing: 1, parked: 2 }
type Rated = FoundRun & { readonly health: keyof typeof urgencies }

const pageSize = 500
export const fewRuns = 100

function rated({ path, record }: FoundRun): Rated {
  const states = rareStatesOf(record)
  const trouble = (['parked', 'failing'] as const).find((state) => states.includes(state))
  return { path, record, health: trouble ?? 'healthy' }
}

const byUrgency = (a: Rated, b: Rated): number =>
  urgencies[b.health] - urgencies[a.health] || a.record.timing.startMs - b.record.timing.startMs

const parkedList = `${keys.index}parked/`
/** Under each of these prefixes, a run has the key `NAME/ID`. */
const lists = [parkedList, `${keys.index}failing/`, keys.open]

/** A cheaper `readUnfinished`. In a large store it reads only counts and one page, in order of name and id, not age. */
export async function summarizeUnfinished(store: Store, limit: number, call: CallOptions): Promise<OpenRuns> {
  const names = await storedSegments(store, keys.open, call)
  const allCounts = await Promise.all(names.map((name) => countsOf(store, name, call)))
  const counts = allCounts.filter(({ open }) => open > 0)
  if (sum(counts.map(({ open }) => open)) <= maxScanned) return await readUnfinished(store, limit, call)
  const paths = new Set<string>()
  for (const prefix of lists) {
    if (paths.size >= limit) break
    const { kvs } = await store.range(
      { ...prefixRange(prefix), limit, keysOnly: true, skipCount: true },
      call,
    )
    for (const { key } of kvs) paths.add(key.slice(prefix.length))
  }
  const wanted = [...paths].slice(0, limit).map((path) => keys.open + path)
  const records = await readHeads(store, wanted, call)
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
  const [parked = 0, failing = 0, open = 0] = await countUnder(store, lists, segment, options)
  return { name: nameOfSegment(segment), open, failing, parked }
}

/** Counts one workflow name's keys under each prefix, at one revision. */
export async function countUnder(store: Store, prefixes: string[], segment: string, call: CallOptions) {
  const ranges = prefixes.map((prefix) => prefixRange(`${prefix}${segment}/`))
  const then = ranges.map((range) => ({ op: 'range', ...range, countOnly: true }) as const)
  return (await store.txn({ then }, call)).replies.map((reply) => (reply.op === 'range' ? reply.count : 0))
}

/** Reads all open records a page at a time, and keeps `limit` of them. */
export async function readUnfinished(store: Store, limit: number, options?: CallOptions): Promise<OpenRuns> {
  const counts = new Map<string, OpenCounts>()
  let runs: Rated[] = []
  for await (const kvs of pagesIn(store, { ...prefixRange(keys.open), limit: pageSize }, options)) {
    const found = kvs.map(headIn).map(rated)
    for (const { path, health } of found) {
      const { name } = placeOf(path)
      const ofName = { name, open: 0, failing: 0, parked: 0, ...counts.get(name) }
      ofName.open += 1
      if (health !== 'healthy') ofName[health] += 1
      counts.set(name, ofName)
    }
    runs = [...runs, ...found].sort(byUrgency).slice(0, limit)
  }
  return { counts: [...counts.values()], runs }
}
