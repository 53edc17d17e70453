import { describe, expect, test } from 'vitest'
import { QueueMeter } from './queue-meter.ts'

describe('the meter of a queue', () => {
  test('tells the rates of the last ten seconds', () => {
    const meter = new QueueMeter()
    const rates = Array.from({ length: 21 }, (_, second) =>
      meter.sample(second * 1_000, {
        added: 5 + second + 2 * Math.min(second, 10),
        completed: 4,
        failed: second < 20 ? 1 : 2,
      }),
    )
    expect(rates[10]).toEqual({ added: 3, completed: 0, failed: 0 })
    expect(rates[20]).toEqual({ added: 1, completed: 0, failed: 0.1 })
  })

  test('has nothing to report while nothing changes', () => {
    const meter = new QueueMeter()
    const total = { added: 5, completed: 4, failed: 1 }
    for (const atMs of [0, 10_000]) expect(meter.differsFromReported(meter.sample(atMs, total))).toBe(false)
    expect(meter.differsFromReported(meter.sample(11_000, { ...total, added: 6 }))).toBe(true)
  })
})
