import { byName } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'
import { SessionOverview } from '../session-overview.ts'

export const plugin = blockMetrics({
  read: ({ store, timeoutMs }) => new SessionOverview(store).list({ timeoutMs }),
  table: {
    'sessions{name}': [
      'WebSocket sessions currently held by workers',
      (sessions) => byName(sessions, 'sessions'),
    ],
  },
})
