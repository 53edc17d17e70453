import { expect, test } from 'vitest'
import { hybridWallMs } from '../../../protocols/clocks/hybrid-clock.ts'
import { GroupClock } from './group-clock.ts'

const hourMs = 3_600_000

/** A machine whose wall clock is wrong by `errorMs`. */
function machine(errorMs: number) {
  const time = { nowMs: 1_000, errorMs }
  const clock = new GroupClock({
    monotonicMs: () => time.nowMs,
    wallMs: () => 1e12 + time.nowMs + time.errorMs,
  })
  return { time, clock }
}

test('a member that is new takes over the time of the others, be its own ahead or behind', () => {
  for (const errorMs of [-3 * hourMs, 3 * hourMs]) {
    const [old, fresh] = [machine(0), machine(errorMs)]
    old.clock.tick()
    expect(fresh.clock.shown()).toBe(0n)
    expect(fresh.clock.ago(0)).toBe(0n)
    fresh.clock.hear(old.clock.shown())
    expect(Math.abs(fresh.clock.nowMs() - old.clock.nowMs())).toBeLessThan(1)
  }
})

test('time that was used goes on, in step with the latest, and no step of the wall clock moves it', () => {
  const [late, early] = [machine(0), machine(3 * hourMs)]
  const before = late.clock.tick()
  early.clock.tick()
  late.clock.hear(early.clock.shown())
  expect(late.clock.tick() > before).toBe(true)
  late.time.errorMs = -24 * hourMs
  late.time.nowMs += hourMs
  expect(hybridWallMs(late.clock.tick())).toBe(1e12 + 1_000 + 4 * hourMs)
  early.clock.hear(before)
  expect(Math.round(early.clock.nowMs())).toBe(1e12 + 1_000 + 3 * hourMs)
})
