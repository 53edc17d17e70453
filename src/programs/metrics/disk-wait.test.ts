import { expect, test } from 'vitest'
import { pause } from '../../core/contracts/waiting.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { diskWaitMs, usualWaitMs } from './disk-wait.ts'
import { RecentQuantile } from './recent-quantile.ts'

test.each([
  { diskMs: 1, stallMs: 400, min: 0, max: 9 },
  { diskMs: 20, stallMs: 0, min: 15, max: 25 },
  { diskMs: 150, stallMs: 400, min: 120, max: 160 },
])(
  'a write of $diskMs ms is not charged with a stall of $stallMs ms',
  async ({ diskMs, stallMs, min, max }) => {
    const simulation = new Simulation({ seed: 1 })
    let waitMs = -1
    simulation.process('node', async (world) => {
      let lostMs = 0
      const clock = { wallMs: () => 0, monotonicMs: () => world.clock.monotonicMs() + lostMs }
      waitMs = await diskWaitMs({ clock, timers: world.timers }, async () => {
        lostMs = stallMs
        await pause(world, diskMs)
      })
    })
    await simulation.runUntil(1_000)
    expect(waitMs).toBeGreaterThan(min)
    expect(waitMs).toBeLessThan(max)
  },
)

test.each([
  [0, 2, 0],
  [20, 2, 1],
  [20, 3, 200],
  [0, 3, 200],
  [980, 20, 200],
])('after %i fast and %i slow writes, the usual wait is %i ms', (fast, slow, expected) => {
  const waits = new RecentQuantile()
  for (let i = 0; i < fast + slow; i++) waits.add(i < fast ? 1 : 200)
  expect(usualWaitMs(waits)).toBe(expected)
})
