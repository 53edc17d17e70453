import { expect, test } from 'vitest'
import type { GatewayMetrics } from '../../../blocks/gateway/gateway-metrics.ts'
import type { ClusterView } from '../cluster/cluster-view.ts'
import { liveMetricsOf } from './live-metrics.ts'
import { MetricsHistory } from './metrics-history.ts'
import { liveGatewayMetrics, errorsIn } from '../../../blocks/gateway/server/gateway-stats.ts'

const member = (id: number, reads: number | undefined, diskSyncP99Ms: number) => ({
  id,
  address: '',
  status:
    reads === undefined
      ? null
      : {
          commitIndex: 10 * id,
          revision: id,
          operations: { activity: { reads, writes: 1 }, leadership: { changesLastHour: 0 } },
          vitals: { diskSyncP99Ms, loopDelay: { p99Ms: 1 } },
        },
})

const clusterOf = (...members: readonly object[]) =>
  ({ clusterId: 'test', leader: 1, at: 5_000, members }) as unknown as ClusterView

test('counters are added up, and of what is measured the worst counts', () => {
  const cluster = clusterOf(member(1, 3, 2), member(2, 4, 90), member(3, undefined, 0))
  expect(liveMetricsOf(cluster, {})).toEqual({
    atMs: 5_000,
    entries: 20,
    changes: 2,
    reads: 7,
    writes: 2,
    diskMs: 90,
    loopMs: 1,
    leaderChanges: 0,
  })
})

test('errors are what the gateway could not serve, and an answer of something else counts for nothing', () => {
  const metrics = {
    requests: 9,
    replies: { '1xx': 0, '2xx': 5, '3xx': 0, '4xx': 1, '5xx': 2 },
    refusals: { overloaded: 3 },
    broken: 1,
  } as unknown as GatewayMetrics
  expect(errorsIn(metrics)).toBe(6)
  const gateways = [{ metrics }, null, 'hello', { metrics: {} }].map((stats) => ({
    id: '',
    address: '',
    stats,
  }))
  expect(liveMetricsOf(clusterOf(), liveGatewayMetrics(gateways))).toEqual({
    atMs: 5_000,
    requests: 9,
    errors: 6,
  })
})

test('the history keeps five minutes, one a second at most, and nothing from the future', () => {
  const history = new MetricsHistory()
  for (let atMs = 0; atMs <= 600_000; atMs += 500) history.add({ atMs })
  expect(history.kept).toHaveLength(300)
  expect(history.kept.at(0)).toEqual({ atMs: 301_000 })
  expect(history.kept.at(-1)).toEqual({ atMs: 600_000 })
  history.add({ atMs: 400_500 })
  expect(history.kept.at(-1)?.atMs).toBeLessThanOrEqual(400_500)
})
