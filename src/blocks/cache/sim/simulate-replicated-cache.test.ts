import { describe, expect, test } from 'vitest'
import { effort } from '../../../../test/levels/level.ts'
import { cacheFaults, simulateReplicatedCache } from './simulate-replicated-cache.ts'

/** More by hand: npx althing sim replicated-cache --seeds 1..1000 */
const seeds = Array.from({ length: effort(5, 25) }, (_, i) => i + 1)

describe('a replicated cache under faults', () => {
  test('agrees after healing, loses no write without a decision, and never reads back in time', () => {
    const reports = seeds.map((seed) => simulateReplicatedCache({ seed, faults: cacheFaults, seconds: 30 }))
    expect(reports.filter(({ violation }) => violation !== undefined)).toEqual([])
    // The faults were felt.
    for (const count of ['writes', 'conflicts', 'crashes', 'judged'] as const)
      expect(
        reports.reduce((sum, report) => sum + report[count], 0),
        count,
      ).toBeGreaterThan(seeds.length)
  })

  test('runs the same from the same seed', () => {
    const run = (): unknown => simulateReplicatedCache({ seed: 3, faults: cacheFaults, seconds: 20 })
    expect(run()).toEqual(run())
  })
})
