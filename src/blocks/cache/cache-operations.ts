import { z } from 'zod'
import { formatDurationMs } from '../../core/base/duration.ts'
import { formatTable } from '../../core/base/format-table.ts'
import { textLines } from '../../core/base/text-lines.ts'
import { type Describes, operationsOn } from '../../core/block/operation.ts'
import { text, whole } from '../../core/block/operation-fields.ts'
import { CacheOverview, type CacheSummary, type ShownEntry } from './cache-overview.ts'

export const about = 'look into caches; delete what is outdated'

const cacheSummary = z
  .object({
    name: z.string(),
    processes: whole.describe('that have it open'),
    entries: whole.describe('in the shared level'),
    hits: whole.describe('answered by the process that was asked'),
    sharedHits: whole.describe('answered by the shared level, or by the loader of another process'),
    misses: whole,
    loads: whole,
    loadsAlone: whole.describe("beside others, since the shared level or another's load took too long"),
    loadsFailed: whole,
    staleHits: whole.describe('answered with a value past its time'),
    stalenessMsMax: z
      .number()
      .describe('the longest time for which a served value was not known to be current'),
    hotKeys: z.array(z.object({ key: z.string(), perSecond: z.number() })).describe('the hottest first'),
  })
  .meta({ id: 'Cache' }) satisfies Describes<CacheSummary>

const shownEntry = z.object({
  value: z.unknown().optional().describe('absent: it is known that there is none'),
  ageMs: z.number(),
  ttlMs: z.number(),
}) satisfies Describes<ShownEntry>

const deleted = z.object({ deleted: whole.describe('entries') })
const name = text(256).describe('of the cache')
const key = text(8_192).describe('of the entry')

const { read, change } = operationsOn(({ store, world }) => new CacheOverview(store, world))

export const operations = {
  list: read({
    summary: 'show each cache: its entries, how often it had the answer, and its hottest keys',
    answer: z.array(cacheSummary),
    run: (caches, _, call) => caches.list(call),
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
    run: async (caches, { name, key }, call) => ({ deleted: (await caches.delete(name, key, call)) ? 1 : 0 }),
    show: said,
  }),
  'invalidate-tag': change({
    summary: 'delete the entries that have a tag',
    input: { name, tag: text(256) },
    answer: deleted,
    run: async (caches, { name, tag }, call) => ({ deleted: await caches.invalidateTag(name, tag, call) }),
    show: said,
  }),
  clear: change({
    summary: 'delete all entries of a cache',
    input: { name },
    answer: deleted,
    run: async (caches, { name }, call) => ({ deleted: await caches.clear(name, call) }),
    show: said,
  }),
}

function formatCaches(caches: readonly CacheSummary[]): string {
  if (caches.length === 0) return 'there is no cache\n'
  return formatTable([
    ['CACHE', 'PROCESSES', 'ENTRIES', 'HITS', 'SHARED HITS', 'LOADS', 'FAILED', 'STALENESS', 'HOTTEST KEY'],
    ...caches.map((cache) => {
      const { name, processes, entries, loads, loadsFailed, stalenessMsMax, hotKeys } = cache
      const asked = cache.hits + cache.sharedHits + cache.misses
      const share = (part: number): string => (asked === 0 ? '-' : `${Math.round((part / asked) * 100)}%`)
      const [hottest] = hotKeys
      return [
        ...[name, processes, entries, share(cache.hits), share(cache.sharedHits), loads, loadsFailed],
        formatDurationMs(stalenessMsMax),
        hottest === undefined ? '-' : `${hottest.key} (${hottest.perSecond}/s)`,
      ]
    }),
  ])
}

function said({ deleted }: { readonly deleted: number }): string {
  return textLines([deleted === 1 ? 'deleted 1 entry' : `deleted ${deleted} entries`])
}
