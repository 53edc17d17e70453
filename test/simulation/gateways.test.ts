import { expect, test } from 'vitest'
import { effort } from '../levels/level.ts'
import { createKeyHash } from '../../src/protocols/ring/key-hash.ts'
import { simulateGateways } from '../../src/blocks/gateway/sim/simulate-gateways.ts'

test.each(effort([2], [1, 2]))(
  'gateways before hundreds of instances keep the rules, seed %i',
  async (seed) => {
    const report = simulateGateways({ seed, hash: await createKeyHash(), seconds: 45 })
    expect(report.violation).toBeUndefined()
    expect(report.ejections).toBeGreaterThan(0)
    expect(report.moves).toBeGreaterThan(0)
  },
)

test('an instance that has recovered during its ejection is not ejected again', async () => {
  const report = simulateGateways({ seed: 100_011, hash: await createKeyHash(), seconds: 23 })
  expect(report.violation).toBeUndefined()
})

test('without `loadFactor`, instances that never fail gather the sessions of the others', async () => {
  const report = simulateGateways({ seed: 100_001, hash: await createKeyHash(), seconds: 46 })
  expect(report.violation).toBeUndefined()
  expect(report.loadMax).toBeGreaterThan(2.6)
})

test.each(effort([3], [3, 4]))('a failing route ejects no healthy instance, seed %i', async (seed) => {
  const options = { seed, hash: await createKeyHash(), nodes: 40, seconds: 20, hasFailingRoute: true }
  const report = simulateGateways(options)
  expect(report.violation).toBeUndefined()
  expect(report.ejections).toBeGreaterThan(0)
})
