// An index of the rare states: `index/STATE/PATH`, written with the record. Running and completed workflows fill their
// own ranges, so they need none, and a healthy workflow writes no entry.
//
// A stored run may lack its entries. So a search checks each entry against its record, and workers repair the index
// now and then, together with the lists of `run-lists.ts`. A store without a finished repair is scanned; so is a
// small one, which only has its stale entries removed.
import { prefixRange } from '../../../../core/base/bytes.ts'
import { Expiry } from '../../../../core/block/expiry.ts'
import { deleteKey, putJson, readKeys, recordIn, writtenAt } from '../../../../core/block/key-operations.ts'
import { keysIn } from '../../../../core/block/range-pages.ts'
import type { CallOptions, KeyValue, Operation, Store } from '../../../../core/contracts/store.ts'
import type { RunRecord } from '../../model/run-record.ts'
import { type RareState, rareStates, rareStatesOf } from '../../model/run-states.ts'
import type { FoundRun } from '../../storage/run-search.ts'
import { addMissing, removeStale } from './list-repair.ts'
import { headIn } from './paged-run.ts'
import { keys, transactionsPrefix } from './run-keys.ts'

/** The stored progress of the background repair, which all workers share. */
interface Repair {
  /** No other worker continues before this wall time. */
  readonly dueMs: number
  readonly isBuilt?: boolean | undefined
  /** The next key of a repair in progress. */
  readonly from?: string | undefined
}

const repairKey = `${transactionsPrefix}list-repair`
/** A finished repair under this key has built the index, but perhaps not the lists. */
const indexRepairKey = `${transactionsPrefix}index-repair`
/** Followed by `TIME/STATE/PATH`. */
export const endedEntriesByExpiry = `${transactionsPrefix}index-expiry/`
const endedEntries = new Expiry(keys.index, endedEntriesByExpiry)
export const maxScanned = 1_000
const recordRanges = [keys.ended, keys.open].map(prefixRange)
const listRange = prefixRange(keys.lists)
const pageSize = 5_000
const batchSize = 250
const claimMs = 60_000
/** Once the index is built, repairs read 100 records a second on average, whatever the size of the store. */
const restMsPerRecord = 10

/** The writes that take the index from the states `before` to those of the record. */
export function reindex(path: string, before: readonly RareState[], record: RunRecord): Operation[] {
  const after = rareStatesOf(record)
  const { endMs } = record.status
  const put = (id: string): Operation[] =>
    endMs === undefined
      ? [putJson(keys.index + id, 0)]
      : endedEntries.put(id, {}, endMs + record.retention.keepMs)
  const left = before.filter((state) => !after.includes(state))
  const entered = after.filter((state) => !before.includes(state))
  return [...unindex(path, left), ...entered.flatMap((state) => put(`${state}/${path}`))]
}

export function unindex(path: string, states: readonly RareState[]): Operation[] {
  return states.map((state) => deleteKey(`${keys.index}${state}/${path}`))
}

/** Whether a repair has given every run its entries in the index, and in the lists. */
export async function builtIndexes(
  store: Store,
  options: CallOptions,
): Promise<{ readonly hasStates: boolean; readonly hasLists: boolean }> {
  const kvs = await readKeys(store, [repairKey, indexRepairKey], options)
  const [hasLists = false, hasStates = false] = kvs.map((kv) => kv && recordIn<Repair>(kv).isBuilt)
  return { hasStates: hasStates || hasLists, hasLists }
}

export const indexUpkeep = {
  /** Repairs one page if that is due. `building` means that the first repair has more pages, which are due at once. */
  async sweep(store: Store, nowMs: number, signal: AbortSignal): Promise<'small' | 'building' | 'resting'> {
    await endedEntries.sweep(store, nowMs, signal)
    const [kv] = await readKeys(store, [repairKey], { signal })
    const repair: Repair = kv === undefined ? { dueMs: 0 } : recordIn(kv)
    if (repair.dueMs > nowMs) return 'resting'
    if (kv === undefined && (await countRecords(store, signal)) <= maxScanned) return 'small'
    const writeIfAt = (revision: number, ...then: Operation[]) =>
      store.txn({ compare: [writtenAt(repairKey, revision)], then }, { signal })
    // A worker claims the next page by postponing the repair for all others.
    const claimed = { ...repair, dueMs: nowMs + claimMs }
    const claim = await writeIfAt(kv?.modRevision ?? 0, putJson(repairKey, claimed))
    if (!claim.succeeded) return 'resting'
    // Searches scan until the first repair is done, so that one only adds entries. Later ones also remove stale ones.
    const ranges = repair.isBuilt === true ? [listRange, ...recordRanges] : recordRanges
    const { from, kept } = await repairPage(store, ranges, repair.from ?? '', signal)
    const isBuilt = from === undefined || repair.isBuilt === true
    const restMs = (from === undefined ? claimMs : 0) + (isBuilt ? kept * restMsPerRecord : 0)
    const next: Repair = { isBuilt, from, dueMs: nowMs + restMs }
    if (from !== undefined) await writeIfAt(claim.revision, putJson(repairKey, next))
    else {
      await removeStaleEntries(store, signal)
      // The repair is complete. A store that has become small goes back to being scanned.
      const isSmall = repair.from === undefined && (await countRecords(store, signal)) <= maxScanned
      const write = (key: string): Operation => (isSmall ? deleteKey(key) : putJson(key, next))
      await writeIfAt(claim.revision, write(repairKey), write(indexRepairKey))
    }
    return isBuilt ? 'resting' : 'building'
  },

  /** Removes stale entries in a small store. It takes no claim, so it writes nothing unless an entry is stale. */
  async tidy(store: Store, signal: AbortSignal): Promise<void> {
    for (let from: string | undefined = ''; from !== undefined;)
      ({ from } = await repairPage(store, [listRange], from, signal))
  },
}

/** Counts the open and the ended runs. */
export async function countRecords(store: Store, signal?: AbortSignal): Promise<number> {
  let records = 0
  for (const range of recordRanges)
    records += (await store.range({ ...range, countOnly: true }, { signal })).count
  return records
}

/** Repairs one page. The result has no `from` after the last page, and `kept` does not count stale entries. */
async function repairPage(
  store: Store,
  ranges: readonly { readonly key: string; readonly end: string }[],
  from: string,
  signal: AbortSignal,
): Promise<{ from?: string; kept: number }> {
  let read = 0
  let kept = 0
  for (const range of ranges.filter(({ end }) => from < end))
    for (let key = from > range.key ? from : range.key, more = true; more;) {
      const page = await store.range({ key, end: range.end, limit: batchSize, skipCount: true }, { signal })
      kept += await (range === listRange ? removeStale : repairRecords)(store, page.kvs, signal)
      read += page.kvs.length
      more = page.more && page.kvs.length > 0
      key = more ? `${page.kvs.at(-1)?.key}\0` : range.end
      if (read >= pageSize) return { from: key, kept }
    }
  return { kept }
}

async function repairRecords(store: Store, kvs: readonly KeyValue[], signal: AbortSignal): Promise<number> {
  const runs = kvs.map(headIn)
  for (const run of runs) await addEntries(store, run, signal)
  await addMissing(store, runs, signal)
  return runs.length
}

async function addEntries(store: Store, { path, record }: FoundRun, signal: AbortSignal): Promise<void> {
  const states = rareStatesOf(record)
  if (states.length === 0) return
  const entryKeys = states.map((state) => `${keys.index}${state}/${path}`)
  const entries = await readKeys(store, entryKeys, { signal })
  const indexed = states.filter((_, i) => entries[i] !== undefined)
  const then = reindex(path, indexed, record)
  // This needs no condition, since a stale entry is harmless.
  if (then.length > 0) await store.txn({ then }, { signal })
}

/** Removes the stale index entries of open runs. The entries of ended runs expire by themselves. */
async function removeStaleEntries(store: Store, signal: AbortSignal): Promise<void> {
  for (const state of rareStates.open) {
    const range = prefixRange(`${keys.index}${state}/`)
    for await (const entry of keysIn(store, range, { signal })) {
      const key = keys.open + entry.key.slice(range.key.length)
      const [kv] = await readKeys(store, [key], { signal })
      if (kv !== undefined && rareStatesOf(headIn(kv).record).includes(state)) continue
      const compare = [writtenAt(key, kv?.modRevision ?? 0)]
      await store.txn({ compare, then: [deleteKey(entry.key)] }, { signal })
    }
  }
}
