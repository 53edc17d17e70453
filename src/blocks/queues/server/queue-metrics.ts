import { seconds, byName, byField, type Series } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'
import { QueueOverview } from '../queue-overview.ts'

export const plugin = blockMetrics({
  read: ({ store, world, timeoutMs }) => new QueueOverview(store, world).list({ timeoutMs }),
  table: {
    'queue_jobs{queue,state}': [
      'Jobs of a queue',
      (queues) => byField(queues, ['waiting', 'delayed', 'active', 'retrying', 'dead']),
    ],
    'queue_workers{queue}': ['Workers that take jobs of a queue', (queues) => byName(queues, 'workers')],
    'queue_paused{queue}': ['1: no job of the queue is started', (queues) => byName(queues, 'isPaused')],
    'queue_due_timestamp_seconds{queue}': [
      'Since when the oldest job is due that has not ended',
      (queues) => queues.map(({ name, dueSinceMs }) => [name, seconds(dueSinceMs)]),
    ],
    'queue_jobs_per_second{queue,event}': [
      'Jobs added and completed, and attempts failed, over the last ten seconds',
      (queues) =>
        queues.flatMap(({ name, perSecond = {} }) =>
          Object.entries(perSecond).map((rate): Series => [name, ...rate]),
        ),
    ],
  },
})
