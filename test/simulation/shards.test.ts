import { describe, expect, test } from 'vitest'
import type { Replication } from '../../src/core/contracts/shards.ts'
import { measureScaling } from '../../src/blocks/shards/sim/scaling.test-support.ts'
import { simulateShards } from '../../src/blocks/shards/sim/simulate-shards.ts'
import { faultClasses } from '../../src/testing/world/fault-classes.ts'
import { covering } from '../levels/level.ts'

/** One short seed of each here, and in CI a linearizable and a convergent one; `althing sim shards --seeds 1..1000` runs many. */
const cases: readonly { readonly replication: Replication; readonly seed: number }[] = [
  { replication: 'raft', seed: 1 },
  { replication: 'primary-backup', seed: 2 },
  { replication: 'chain', seed: 3 },
  { replication: 'quorum', seed: 4 },
  { replication: 'multi-primary', seed: 5 },
]

describe('sharded stores in the simulator', () => {
  test.each(covering(cases, ({ replication }) => ['raft', 'quorum'].includes(replication)))(
    '$replication keeps what it promises under all faults from seed $seed',
    async (each) => {
      const { verdict, violation, calls } = await simulateShards({
        ...each,
        faults: faultClasses,
        seconds: 4,
      })
      expect({ verdict, violation }).toEqual({ verdict: 'ok' })
      expect(calls).toBeGreaterThan(50)
    },
  )

  test.each(Array.from({ length: 30 }, (_, i) => i + 1))(
    'keep it with their keys on disk, seed %i',
    { tags: 'long' },
    async (seed) => {
      const options = {
        seed,
        replication: cases[(seed - 1) % 3]?.replication,
        faults: faultClasses,
        seconds: 4,
      }
      const { verdict, violation } = await simulateShards({ ...options, cacheBytes: 1_024 })
      expect({ verdict, violation }).toEqual({ verdict: 'ok' })
    },
  )

  test('take the same course twice from the same seed', { tags: 'long' }, async () => {
    const options = { seed: 1, replication: 'raft', faults: faultClasses, seconds: 1 } as const
    expect(await simulateShards(options)).toEqual(await simulateShards(options))
  })

  test('more machines take more writes, but only with more shards', async () => {
    const rateOf = async (machines: number, shards: number): Promise<number> =>
      (await measureScaling({ machines, shards, copies: 1, measuredMs: 100 })).evenPutsPerSecond
    const one = await rateOf(1, 1)
    expect((await rateOf(4, 4)) / one).toBeGreaterThan(3.2)
    expect((await rateOf(4, 1)) / one).toBeLessThan(1.1)
  })
})
