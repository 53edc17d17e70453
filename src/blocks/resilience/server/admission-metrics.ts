// Prometheus metrics about load shedding, for each request queue ("place") of each process.
import { type PlaceReport, placeReport, placeReportsPrefix } from '../../../core/admission/place-reports.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import type { Series } from '../../../core/metrics/metric-table.ts'
import { blockMetrics, type Scrape } from '../../../server/metrics/block-metrics.ts'

type Field = Exclude<keyof PlaceReport['places'][number], 'name'>

/** Reads the local replica, so the scrape of an overloaded node waits in no queue. */
async function read({ node, store, world, timeoutMs }: Scrape): Promise<PlaceReport[]> {
  const range = prefixRange(placeReportsPrefix)
  if (node === undefined) return reportsIn((await store.range(range, { timeoutMs })).kvs)
  const kvs = node.host.group.role === 'leader' ? node.host.model.range(range).kvs : []
  return [placeReport(world.clock, `node ${node.id}`), ...reportsIn(kvs)]
}

function reportsIn(kvs: readonly { readonly value: Uint8Array }[]): PlaceReport[] {
  return kvs.map(({ value }) => {
    const { program = '', places } = objectFromBytes<PlaceReport>(value) ?? {}
    return { program, places: Array.isArray(places) ? places.filter(Boolean) : [] }
  })
}

function byPlace(field: Field, unit = 1): (reports: readonly PlaceReport[]) => Series[] {
  return (reports) =>
    reports.flatMap(({ program, places }) =>
      places.map((place): Series => [place.name, program, place[field] / unit]),
    )
}

export const plugin = blockMetrics({
  isOfEveryNode: true,
  read,
  table: {
    'place_admitted_total{place,program}': [
      'Requests that load shedding let through, by request queue (place) and process',
      byPlace('admitted'),
    ],
    'place_shed_total{place,program}': [
      'Requests that were refused as overloaded, by request queue (place) and process',
      byPlace('shed'),
    ],
    'place_expired_total{place,program}': [
      'Requests whose deadline passed while they waited in a request queue (place)',
      byPlace('expired'),
    ],
    'place_wait_seconds_total{place,program}': [
      'Total time that requests waited in a request queue (place) before they started',
      byPlace('waitedMs', 1_000),
    ],
    'place_waiting{place,program}': [
      'Requests that are waiting in a request queue (place)',
      byPlace('waiting'),
    ],
  },
})
