// Prometheus metrics about resilience policies, summed over all instances.
import { byField, type Series } from '../../../core/metrics/metric-table.ts'
import { blockMetrics } from '../../../server/metrics/block-metrics.ts'
import { PolicyOverview } from '../cluster/policy-overview.ts'

export const plugin = blockMetrics({
  read: async ({ store, world, timeoutMs }) =>
    (await new PolicyOverview(store, world).read({ timeoutMs })).policies,
  table: {
    'policy_events{policy,event}': [
      'Call outcomes by resilience policy, summed over the running instances',
      (policies) => byField(policies, ['calls', 'failures', 'timeouts', 'retries', 'fallbacks', 'refused']),
    ],
    'policy_instances{policy,state}': [
      'Instances that use a resilience policy: all of them, those whose circuit breaker is not closed, and those that cannot reach a dependency that others can',
      (policies) =>
        policies.flatMap(({ name, instances, open, alone }): Series[] => [
          [name, 'all', instances],
          [name, 'open', open],
          [name, 'alone', alone.length],
        ]),
    ],
  },
})
