// The operator's view of caches. Each operation becomes a CLI command and an HTTP route.
import type { CallOptions } from '../../core/contracts/store.ts'
import { checkNameExists } from '../../core/block/unknown-name.ts'
import { z } from 'zod'
import { formatDurationMs } from '../../core/base/duration.ts'
import { formatTable } from '../../core/base/format-table.ts'
import { textLines } from '../../core/base/text-lines.ts'
import { type Describes, operationsOn, type OperationContext } from '../../core/block/operation.ts'
import { namedObject, quickField, text, whole } from '../../core/block/operation-fields.ts'
import { CacheOverview, type CacheSummary, type ShownEntry } from './cache-overview.ts'

export const about = 'inspect caches and invalidate their entries'

const cacheSummary = namedObject('Cache', {
  name: z.string(),
  processes: whole.describe('processes that have the cache open'),
  entries: whole.describe('number of entries in the shared cache, which all processes read'),
  hits: whole.describe('reads served from process memory'),
  sharedHits: whole.describe('reads served by the shared cache or by a load in another process'),
  misses: whole,
  loads: whole,
  loadsAlone: whole.describe(
    'loads that a process ran itself, after it timed out waiting for another process to load the same key',
  ),
  loadsFailed: whole,
  staleHits: whole.describe('reads that returned an expired value'),
  stalenessMsMax: z
    .number()
    .describe('upper bound on how out of date a value returned by the cache can be, in milliseconds'),
  hotKeys: z
    .array(z.object({ key: z.string(), perSecond: z.number() }))
    .describe('the most frequently read keys, hottest first'),
}) satisfies Describes<CacheSummary>

const shownEntry = z.object({
  value: z
    .unknown()
    .optional()
    .describe('the cached value; absent if the entry records that no value exists'),
  ageMs: z.number(),
  ttlMs: z.number(),
}) satisfies Describes<ShownEntry>

const deleted = z.object({ deleted: whole.describe('entries') })
const name = text(256).describe('the name of the cache')
const key = text(8_192).describe('the key of the entry')

const { read } = operationsOn(({ store, world }) => new CacheOverview(store, world))
const { change } = operationsOn((context) => context)

export const operations = {
  list: read({
    summary: 'list the caches with their entries, hits and hottest keys',
    input: { quick: quickField('on Redis, reuse a count that this process has made recently') },
    answer: z.array(cacheSummary),
    run: (caches, { quick }, call) => caches.list({ ...call, quick }),
    show: formatCaches,
  }),
  get: read({
    http: 'GET /caches/{name}/entries/{key}',
    summary: 'show one entry',
    input: { name, key },
    answer: shownEntry,
    run: (caches, { name, key }, call) => caches.get(name, key, call),
  }),
  delete: change({
    http: 'DELETE /caches/{name}/entries/{key}',
    summary: 'delete one entry in all processes',
    input: { name, key },
    answer: deleted,
    run: (context, { name, key }, call) =>
      deleteFrom(context, name, call, (caches) => caches.delete(name, key, call)),
    show: showDeleted,
  }),
  'invalidate-tag': change({
    summary: 'delete the entries that have a tag',
    input: { name, tag: text(256) },
    answer: deleted,
    run: (context, { name, tag }, call) =>
      deleteFrom(context, name, call, (caches) => caches.invalidateTag(name, tag, call)),
    show: showDeleted,
  }),
  clear: change({
    summary: 'delete all entries of a cache',
    input: { name },
    answer: deleted,
    run: (context, { name }, call) => deleteFrom(context, name, call, (caches) => caches.clear(name, call)),
    show: showDeleted,
  }),
}

async function deleteFrom(
  context: OperationContext,
  name: string,
  call: CallOptions,
  work: (caches: CacheOverview) => Promise<number | boolean>,
): Promise<{ deleted: number }> {
  const caches = new CacheOverview(context.store, context.world)
  const deleted = Number(await work(caches))
  if (deleted === 0) await checkNameExists('cache', name, () => caches.list({ ...call, quick: true }))
  return { deleted }
}

function formatCaches(caches: readonly CacheSummary[]): string {
  if (caches.length === 0) return 'there are no caches\n'
  return formatTable([
    ['CACHE', 'PROCESSES', 'ENTRIES', 'HITS', 'SHARED HITS', 'LOADS', 'FAILED', 'STALENESS', 'HOTTEST KEY'],
    ...caches.map((cache) => {
      const { name, processes, entries, loads, loadsFailed, stalenessMsMax, hotKeys } = cache
      const reads = cache.hits + cache.sharedHits + cache.misses
      const share = (part: number): string => (reads === 0 ? '-' : `${Math.round((part / reads) * 100)}%`)
      const [hottest] = hotKeys
      return [
        ...[name, processes, entries, share(cache.hits), share(cache.sharedHits), loads, loadsFailed],
        formatDurationMs(stalenessMsMax),
        hottest === undefined ? '-' : `${hottest.key} (${hottest.perSecond}/s)`,
      ]
    }),
  ])
}

function showDeleted({ deleted }: { readonly deleted: number }): string {
  return textLines([deleted === 1 ? 'deleted 1 entry' : `deleted ${deleted} entries`])
}
