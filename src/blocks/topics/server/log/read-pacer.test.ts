import { expect, test } from 'vitest'
import { pause } from '../../../../core/contracts/waiting.ts'
import { Simulation } from '../../../../testing/world/simulation.ts'
import { ReadPacer } from './read-pacer.ts'

/** The share of ten simulated seconds that readers get, each of whose reads takes 2 ms. */
async function shareOfReads(readers: number, appendMs: number, idleMs: number): Promise<number> {
  const simulation = new Simulation({ seed: 1 })
  let reads = 0
  simulation.process('node', async (world) => {
    const pacer = new ReadPacer(world)
    const read = async (): Promise<void> => {
      for (; ; reads++) await pacer.inTurn(() => pause(world, 2))
    }
    for (let i = 0; i < readers; i++) void read()
    for (;;) {
      pacer.appendBegan()
      await pause(world, appendMs)
      pacer.appendEnded()
      if (idleMs > 0) await pause(world, idleMs)
    }
  })
  await simulation.runUntil(() => simulation.nowMs > 10_000, { limitMs: 20_000 })
  return (reads * 2) / 10_000
}

test.each([1, 8])(
  '%i readers far behind get less than a tenth of a busy node, and go on',
  async (readers) => {
    const share = await shareOfReads(readers, 3, 0)
    expect(share).toBeLessThan(0.1)
    expect(share).toBeGreaterThan(0.04)
  },
)

test('a reader far behind has most of a node that is nearly idle', async () => {
  expect(await shareOfReads(1, 1, 200)).toBeGreaterThan(0.6)
})
