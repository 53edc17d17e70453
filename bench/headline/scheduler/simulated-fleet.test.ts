import { expect, test } from 'vitest'
import { simulateMix } from './simulated-fleet.ts'

test('placing by needs keeps simulated workers busy, where fixed slots leave them idle', async () => {
  const options = { seconds: 60, load: 0.97 }
  const [naive, ours] = [await simulateMix(16, 2, options), await simulateMix(16, 'Althing', options)]
  expect(ours.utilisation).toBeGreaterThan(0.9)
  expect(ours.utilisation).toBeLessThanOrEqual(1)
  expect(naive.utilisation).toBeLessThan(0.72)
  expect(ours.waitSeconds).toBeLessThan(naive.waitSeconds / 5)
})
