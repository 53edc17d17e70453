import {
  bulkhead,
  circuitBreaker,
  ExponentialBackoff,
  handleAll,
  retry,
  SamplingBreaker,
  timeout,
  TimeoutStrategy,
  wrap,
} from 'cockatiel'
import type { PolicyRules } from '../../src/blocks/resilience/policy-rules.ts'
import { Policy } from '../../src/blocks/resilience/policy.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'

export type Call = () => Promise<unknown>

export interface Sides {
  readonly ours: Call
  /** Absent where cockatiel has no such policy. */
  readonly peer?: Call
}

const world = createNodeWorld({ dataFolder: 'unused' })
const work = async (): Promise<number> => 42

/** A call that succeeds, under each policy by itself and under four: with the defaults of each side, or the same numbers. */
export function policySides(): ReadonlyMap<string, Sides> {
  const peers = {
    retry: retry(handleAll, { maxAttempts: 2, backoff: new ExponentialBackoff() }),
    breaker: circuitBreaker(handleAll, {
      halfOpenAfter: 5_000,
      breaker: new SamplingBreaker({ threshold: 0.5, duration: 10_000, minimumRps: 1 }),
    }),
    timeout: timeout(1_000, TimeoutStrategy.Aggressive),
    bulkhead: bulkhead(20, 100),
  }
  const rules = {
    retry: { retry: {} },
    breaker: { breaker: {} },
    timeout: { timeout: '1s' },
    bulkhead: { bulkhead: { calls: 20, queue: 100 } },
  } as const
  const four = wrap(peers.retry, peers.breaker, peers.bulkhead, peers.timeout)
  const names = ['retry', 'breaker', 'timeout', 'bulkhead'] as const
  return new Map<string, Sides>([
    [
      'four wrapped',
      {
        ours: ours({ ...rules.retry, ...rules.breaker, ...rules.bulkhead, ...rules.timeout }),
        peer: () => four.execute(work),
      },
    ],
    ...names.map((name): [string, Sides] => [
      name,
      { ours: ours(rules[name]), peer: () => peers[name].execute(work) },
    ]),
    ['rate limit', { ours: ours({ limit: { calls: 1_000_000_000 } }) }],
    ['no policy', { ours: work }],
  ])
}

function ours(rules: PolicyRules): Call {
  const policy = new Policy(world, 'bench', rules)
  return () => policy.run(work)
}
