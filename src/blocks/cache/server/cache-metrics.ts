// The Prometheus metrics of caches.
import { seconds, byName, type Series } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'
import { CacheOverview } from '../cache-overview.ts'

export const plugin = blockMetrics({
  read: ({ store, world, timeoutMs }) => new CacheOverview(store, world).list({ timeoutMs }),
  table: {
    'cache_answers{cache,from}': [
      'Cache reads, by where the value was found',
      (caches) =>
        caches.flatMap(({ name, hits, sharedHits, misses }): Series[] => [
          [name, 'process', hits],
          [name, 'shared', sharedHits],
          [name, 'nowhere', misses],
        ]),
    ],
    'cache_entries{cache}': [
      'Entries in the shared cache, which all processes read',
      (caches) => byName(caches, 'entries'),
    ],
    'cache_processes{cache}': ['Processes that have the cache open', (caches) => byName(caches, 'processes')],
    'cache_stale_answers{cache}': [
      'Cache reads that returned an expired value',
      (caches) => byName(caches, 'staleHits'),
    ],
    'cache_loads{cache}': [
      "Calls of the cache's load function, which fetches a missing or expired value",
      (caches) => byName(caches, 'loads'),
    ],
    'cache_loads_failed{cache}': [
      "Calls of the cache's load function that failed",
      (caches) => byName(caches, 'loadsFailed'),
    ],
    'cache_staleness_seconds_max{cache}': [
      'Upper bound on how out of date a value returned by the cache can be',
      (caches) => caches.map(({ name, stalenessMsMax }) => [name, seconds(stalenessMsMax)]),
    ],
  },
})
