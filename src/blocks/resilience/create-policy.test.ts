import { expect, test } from 'vitest'
import { createPolicy, withinScope } from './index.ts'

test('a policy works without a store, and shares nothing', async () => {
  let calls = 0
  const work = () => {
    calls += 1
    if (calls < 3) throw new Error('down')
    return calls
  }
  const policy = createPolicy('orders', { retry: { backoff: { first: 1 } }, timeout: '10s' })
  expect(await policy.run(work)).toBe(3)
  const scope = { deadlineMs: 0, retriesLeft: 0 }
  await expect(withinScope(scope, () => policy.run(work))).rejects.toMatchObject({ code: 'timeout' })
  for (const rules of [{ breaker: { shared: true } }, { limit: { calls: 1, shared: true } }])
    expect(() => createPolicy('orders', rules)).toThrow('shared')
})
