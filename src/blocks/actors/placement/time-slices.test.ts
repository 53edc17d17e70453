import { expect, test } from 'vitest'
import { TimeSlices } from './time-slices.ts'

test.each([
  { otherMs: 0, expected: 49 },
  { otherMs: 80, expected: 5 },
])(
  '400 ms of work yields $expected times beside $otherMs ms of other work per turn',
  async ({ otherMs, expected }) => {
    let [nowMs, turns] = [0, 0]
    const immediate = (next: () => void): void => {
      turns++
      nowMs += otherMs
      next()
    }
    const slices = new TimeSlices({ clock: { monotonicMs: () => nowMs }, timers: { immediate } } as never)
    await slices.forEach(Array.from({ length: 400 }), () => void nowMs++)
    expect(turns).toBe(expected)
  },
)
