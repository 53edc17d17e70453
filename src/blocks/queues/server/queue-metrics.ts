import { seconds, byName, byField, type Series } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'
import { QueueOverview } from '../queue-overview.ts'
import { queueFindings } from './queue-findings.ts'

/** The Prometheus metrics of all queues. */
export const plugin = blockMetrics({
  read: ({ store, world, timeoutMs }) => new QueueOverview(store, world).list({ timeoutMs }),
  examine: queueFindings,
  table: {
    'queue_jobs{queue,state}': [
      'Jobs in the queue, by state',
      (queues) => byField(queues, ['waiting', 'delayed', 'active', 'retrying', 'dead']),
    ],
    'queue_workers{queue}': ['Workers that take jobs of a queue', (queues) => byName(queues, 'workers')],
    'queue_paused{queue}': ['1 if the queue is paused', (queues) => byName(queues, 'isPaused')],
    'queue_due_timestamp_seconds{queue}': [
      'When the oldest unfinished job became due',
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
