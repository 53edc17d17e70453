// Prometheus metrics about the use of shared budgets.
import type { Series } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'
import { PolicyOverview } from '../cluster/policy-overview.ts'

export const plugin = blockMetrics({
  prefix: '/althing/resilience/budgets/',
  read: ({ store, world, timeoutMs }) => new PolicyOverview(store, world).budgets({ timeoutMs }),
  table: {
    'budget_tokens{budget,kind}': [
      'The tokens that a budget allows in each period, and those used in the last period',
      (budgets) =>
        budgets.flatMap(({ name, limit, tokens }): Series[] => [
          [name, 'limit', limit.tokens],
          [name, 'used', tokens],
        ]),
    ],
    'budget_requests{budget,kind}': [
      'The calls that a budget allows in each period, those begun in the last period, and those that the provider throttled',
      (budgets) =>
        budgets.flatMap(({ name, limit, requests, throttled }): Series[] => [
          [name, 'limit', limit.requests],
          [name, 'used', requests],
          [name, 'throttled', throttled],
        ]),
    ],
    'budget_waiting{budget}': [
      'Calls that wait for a budget',
      (budgets) => budgets.map(({ name, waiting }): Series => [name, waiting]),
    ],
    'budget_key_tokens{budget,key}': [
      'Tokens used in the last period by the five largest keys of a budget',
      (budgets) =>
        budgets.flatMap(({ name, keys }) =>
          keys.slice(0, 5).map(({ key, tokens }): Series => [name, key, tokens]),
        ),
    ],
  },
})
