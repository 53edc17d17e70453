import { expect, test } from 'vitest'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { checkTiming } from './check-plan.ts'
import { runHealthChecks } from './health-checker.ts'

test.each([
  [true, 'ECONNREFUSED'],
  [false, 'EMFILE'],
])('a shortage of descriptors counts only against the own process: remote %s', (isRemote, first) =>
  simulate(async ({ world }) => {
    const codes = ['EMFILE', 'ECONNREFUSED']
    const result = new AbortController()
    await runHealthChecks({
      world,
      isRemote,
      timing: checkTiming({}),
      signal: result.signal,
      run: () => Promise.reject(new Error(codes[0], { cause: { code: codes.shift() } })),
      hasVerdict: () => true,
      onResult: (ok, note) => result.abort([ok, note]),
    })
    expect(result.signal.reason).toEqual([false, expect.stringContaining(first)])
  }),
)
