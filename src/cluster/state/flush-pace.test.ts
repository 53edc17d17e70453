import { expect, test } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { FlushPace } from './flush-pace.ts'

test.each([
  ['takes its time beside a few writes', (step: number) => step, 5, 7],
  ['hurries beside many', (step: number) => 2_000 + step, 1, 1.1],
  ['hurries in an idle store', () => 0, 1, 1.1],
  ['hurries once the writes have stopped', () => 7, 1.1, 1.5],
])('a flush %s', async (_, changedBytesAt, minFactor, maxFactor) => {
  await simulate(async ({ world }) => {
    const pace = new FlushPace(world)
    const begunMs = world.clock.monotonicMs()
    let workMs = 0
    for (let step = 1; step <= 500; step++) {
      workMs -= world.clock.monotonicMs()
      await sleep(world, 2)
      workMs += world.clock.monotonicMs()
      await pace.rest(changedBytesAt(step), 1_000)
    }
    const factor = (world.clock.monotonicMs() - begunMs) / workMs
    expect(factor).toBeGreaterThan(minFactor - 0.01)
    expect(factor).toBeLessThan(maxFactor)
  })
})
