import { expect, test } from 'vitest'
import { timingOf } from './generator-timing.ts'

test.each([
  { maxClockBack: '2s', maxSpin: 0 },
  { maxClockBack: '2s', maxSpin: 0 },
] as const)('%j sets the limits', (options) => {
  expect(timingOf(options)).toMatchObject({ maxClockBackMs: 2_000, maxSpinMs: 0 })
})
