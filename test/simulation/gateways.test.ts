import { expect, test } from 'vitest'
import { createKeyHash } from '../../src/protocols/ring/key-hash.ts'
import { simulateGateways } from '../../src/testing/machines/simulate-gateways.ts'

test.each([1, 2])('gateways before hundreds of instances keep the rules, seed %i', async (seed) => {
  const report = simulateGateways({ seed, hash: await createKeyHash(), seconds: 45 })
  expect(report.violation).toBeUndefined()
  expect(report.ejections).toBeGreaterThan(0)
  expect(report.moves).toBeGreaterThan(0)
})
