// Repairs the search lists of `run-lists.ts`, after runs have expired and after commits that left their entries out.
import { sortable } from '../../../../core/block/expiry.ts'
import { deleteKey, isAbsent, putJson, readKeys } from '../../../../core/block/key-operations.ts'
import { type Compare, type KeyValue, limitsOf, type Store } from '../../../../core/contracts/store.ts'
import { inChunks } from '../../../../core/messages/in-chunks.ts'
import type { FoundRun } from '../../storage/run-search.ts'
import { inGroups, isUnchanged, type KeyedHead, readHeads, readRuns } from './paged-run.ts'
import { keys } from './run-keys.ts'
import { entriesOf, entriesOfEnded, entryIn } from './run-lists.ts'

/** Entries to delete if their run is still as it was read. */
interface Removal {
  readonly compare: readonly Compare[]
  readonly entries: readonly string[]
}

const operationsMaxOf = (store: Store): number => limitsOf(store.capabilities).txnOperationsMax

/** Adds these runs' missing entries. It needs no condition, since a stale entry is harmless. */
export async function addMissing(
  store: Store,
  runs: readonly FoundRun[],
  signal: AbortSignal,
): Promise<void> {
  const entries = runs.flatMap((run) => entriesOf(run))
  for (const some of inGroups(entries, operationsMaxOf(store))) {
    const found = await readKeys(store, some, { signal })
    const then = some.filter((_, i) => found[i] === undefined).map((key) => putJson(key, 0))
    if (then.length > 0) await store.txn({ then }, { signal })
  }
}

/** Deletes the stale ones among these entries, and returns how many are left. */
export async function removeStale(
  store: Store,
  kvs: readonly KeyValue[],
  signal: AbortSignal,
): Promise<number> {
  const entries = kvs.map(({ key }) => key)
  const paths = entries.map((key) => entryIn(key).path)
  const runs = await readRuns(store, paths, { signal })
  const stale = entries.flatMap((key, i): Removal[] => {
    const run = runs[i]
    if (run !== undefined) return entriesOf(run).includes(key) ? [] : [removalOf(run, [key])]
    return [{ compare: [isAbsent(keys.open + paths[i]), isAbsent(keys.ended + paths[i])], entries: [key] }]
  })
  await remove(store, stale, signal)
  return entries.length - stale.length
}

/** Deletes expired runs' entries, before their records go. A path that now belongs to a later run keeps its entries. */
export async function unlistExpired(
  store: Store,
  paths: readonly string[],
  nowMs: number,
  signal: AbortSignal,
): Promise<void> {
  const wanted = [...new Set(paths)].map((path) => keys.ended + path)
  const due = (await readHeads(store, wanted, { signal })).flatMap((run) =>
    run !== undefined && (run.record.extra?.until ?? '') < sortable(nowMs)
      ? removalOf(run, entriesOfEnded(run))
      : [],
  )
  await remove(store, due, signal)
}

function removalOf(run: KeyedHead, entries: readonly string[]): Removal {
  return { compare: [isUnchanged(run)], entries }
}

/** Sends the removals in groups. One changed run refuses its whole group, whose removals are then sent one by one. */
async function remove(store: Store, removals: readonly Removal[], signal: AbortSignal): Promise<void> {
  const send = async (group: readonly Removal[]): Promise<boolean> => {
    const then = group.flatMap(({ entries }) => entries.map(deleteKey))
    return (await store.txn({ compare: group.flatMap(({ compare }) => compare), then }, { signal })).succeeded
  }
  const sizeOf = ({ compare, entries }: Removal): number => Math.max(compare.length, entries.length)
  for (const group of inChunks(removals, sizeOf, { bytesMax: operationsMaxOf(store) }))
    if (!(await send(group)) && group.length > 1) for (const each of group) await send([each])
}
