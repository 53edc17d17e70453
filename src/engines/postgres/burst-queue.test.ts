import { expect, test } from 'vitest'
import { pause } from '../../core/contracts/waiting.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { BurstQueue } from './burst-queue.ts'

interface Load {
  readonly callers: number
  readonly statements?: number
  readonly statementMs: number
  readonly timeoutMs?: number
}

/** Runs the loads on one queue, two seconds apart. */
async function run(...loads: Load[]) {
  const results: { peak: number; longestWaitMs: number; lastWaitMs: number }[] = []
  const simulation = new Simulation({ seed: 1 })
  simulation.process('app', async (world) => {
    const queue = new BurstQueue(world)
    for (const { callers, statements = 1, statementMs, timeoutMs = 2_500 } of loads) {
      const result = { peak: 0, longestWaitMs: 0, lastWaitMs: 0 }
      let running = 0
      const call = async (): Promise<void> => {
        for (let i = 0; i < statements; i++) {
          const askedMs = world.clock.monotonicMs()
          await queue.enter(timeoutMs)
          result.lastWaitMs = world.clock.monotonicMs() - askedMs
          result.longestWaitMs = Math.max(result.longestWaitMs, result.lastWaitMs)
          result.peak = Math.max(result.peak, ++running)
          await pause(world, statementMs)
          running--
          queue.leave()
        }
      }
      await Promise.all(Array.from({ length: callers }, call))
      await pause(world, 2_000)
      results.push(result)
    }
  })
  await simulation.runUntil(() => results.length === loads.length, { limitMs: 60_000 })
  return results
}

test('a burst shares three connections, and steady demand gets more while it lasts', async () => {
  const burst = { callers: 8, statementMs: 5 }
  expect(await run(burst, { callers: 4, statements: 300, statementMs: 5 }, burst)).toMatchObject([
    { peak: 3 },
    { peak: 4, lastWaitMs: 0 },
    { peak: 3 },
  ])
})

test.each([
  [100, 10],
  [60_000, 130],
])('slow statements delay one with a timeout of %i ms by less than %i ms', async (timeoutMs, maxMs) => {
  const [result] = await run({ callers: 4, statementMs: 10_000, timeoutMs })
  expect(result?.longestWaitMs).toBeLessThan(maxMs)
})
