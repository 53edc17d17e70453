import { byField, type Series } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'
import { PoolView } from '../pool-view.ts'

export const plugin = blockMetrics({
  read: async ({ store, world, timeoutMs }) =>
    (await PoolView.read(store, world, { timeoutMs, quick: true })).status(0),
  table: {
    'compute_tasks{tenant,state}': [
      'Number of compute tasks, by tenant and state',
      (compute) => byField(compute.tenants, ['waiting', 'running']),
    ],
    'compute_worker_alarm{worker,resource}': [
      '1 if the worker is short of this resource',
      (compute) => compute.workers.flatMap(({ id, alarms }) => alarms.map((each): Series => [id, each, 1])),
    ],
    'compute_instances_missing{service}': [
      'Desired instances of a compute service that are not running',
      (compute) => compute.services.map(({ name, running, wanted }) => [name, wanted - running]),
    ],
  },
})
