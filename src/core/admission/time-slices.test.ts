import { expect, test } from 'vitest'
import { TimeSlices } from './time-slices.ts'

/** A loop that accepts one connection a turn, in 0.25 ms. Handlers take 1 ms, and never run out. */
function secondWith(connectionsPerMs: number): { unaccepted: number; started: number } {
  let nowMs = 0
  let accepted = 0
  let started = 0
  const immediates: (() => void)[] = []
  const clock = { monotonicMs: () => nowMs, wallMs: () => 0 }
  const timers = { after: () => ({ cancel() {} }), immediate: (run: () => void) => void immediates.push(run) }
  const startNext = (): void => {
    started++
    nowMs++
  }
  const slices = new TimeSlices({ clock, timers }, 5, { canStart: () => true, startNext })
  while (nowMs < 1_000) {
    if (accepted <= nowMs * connectionsPerMs) {
      accepted++
      nowMs += 0.25
      slices.postpone()
    }
    for (const run of immediates.splice(0)) run()
  }
  return { unaccepted: nowMs * connectionsPerMs - accepted, started }
}

test('a flood of connections does not pile up in the kernel', () => {
  expect(secondWith(2.5).unaccepted).toBeLessThan(250)
})

test('handlers run even if connections arrive faster than they can be accepted', () => {
  expect(secondWith(10).started).toBeGreaterThan(200)
})
