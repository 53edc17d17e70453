import { lastRefusedToken } from '../../../core/block/refused-tokens.ts'
import { seconds } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'

export const plugin = blockMetrics({
  read: ({ store, timeoutMs }) => lastRefusedToken(store, { timeoutMs }),
  table: {
    fencing_refused_timestamp_seconds: [
      'When the store last rejected a write with a stale fencing token',
      (refused) => seconds(refused?.atMs),
    ],
  },
})
