import { byField } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'
import { summarizeUnfinished } from '../../workflows/unfinished.ts'

export const plugin = blockMetrics({
  read: async ({ store, timeoutMs }) => (await summarizeUnfinished(store, 0, { timeoutMs })).counts,
  table: {
    'transactions{name,state}': [
      'Unfinished sagas and transactions, by state: open (all of them), failing, or parked (waiting for an operator)',
      (transactions) => byField(transactions, ['open', 'failing', 'parked']),
    ],
  },
})
