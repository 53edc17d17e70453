import { formatTable } from '../report.ts'
import type { AreaResult } from '../report.ts'
import { runStorm, storm, type StormResult, type StormRules } from '../resilience/retry-storm.ts'
import { ownResult } from './ours-only.ts'

const unbounded = { budget: 10, budgetPerSecond: 1_000_000 } as const

const kinds = {
  'no retries': { policy: {} },
  'all layers retry, without budgets': { policy: { retry: unbounded } },
  'all layers retry, with budgets': { policy: { retry: {} } },
  'the outer layer retries, with a budget': { policy: { retry: {} }, innerRetries: 0 },
  '  and breakers': { policy: { retry: {}, breaker: {} }, innerRetries: 0 },
  '  and adaptive bulkheads': {
    policy: { retry: {}, bulkhead: { calls: 'adaptive', queue: 50 } },
    innerRetries: 0,
  },
  '  and both': {
    policy: { retry: {}, breaker: {}, bulkhead: { calls: 'adaptive', queue: 50 } },
    innerRetries: 0,
  },
} as const satisfies Readonly<Record<string, StormRules>>

/** What retries of three layers do to a dependency at its limit, with and without budgets. Simulated: the same on every machine. */
export async function benchRetryStorm(print: (text: string) => void): Promise<AreaResult> {
  const found: [string, StormResult][] = []
  for (const [name, rules] of Object.entries(kinds)) found.push([name, await runStorm(rules)])
  const percent = (share: number): string => `${(100 * share).toFixed(1)} %`
  print(
    formatTable(
      [
        '',
        'succeed before',
        'while slow',
        'in the 30 s after',
        'calls per request while slow',
        'until 99 % succeed',
      ],
      found.map(([name, each]) => [
        name,
        percent(each.succeededBefore),
        percent(each.succeededDuring),
        percent(each.succeededAfter),
        each.callsPerRequest.toFixed(2),
        each.recoveryMs === undefined ? 'never' : `${each.recoveryMs / 1_000} s`,
      ]),
    ),
  )
  const results = Object.fromEntries(found)
  return ownResult('retry-storm', {
    headline: results['the outer layer retries, with a budget']?.succeededAfter ?? null,
    unit: 'share of requests that succeed in the 30 s after',
    setup: { ours: 'simulator', ...storm, results },
  })
}
