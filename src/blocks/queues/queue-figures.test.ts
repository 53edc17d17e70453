import { describe, expect, test } from 'vitest'
import { QueueMeter } from './queue-figures.ts'

const none = { delayed: 0, retrying: 0 }
const nothing = { added: 0, completed: 0, failed: 0 }

describe('the meter of a queue', () => {
  test('tells the rates of the last ten seconds, and goes on from the totals of before', () => {
    const before = { total: { added: 5, completed: 4, failed: 1 }, perSecond: nothing, ...none }
    const meter = new QueueMeter(0, before)
    for (let second = 1; second <= 20; second++) {
      for (let i = 0; i < (second <= 10 ? 3 : 1); i++) meter.count('added')
      if (second === 20) meter.count('failed')
      const figures = meter.look(second * 1_000, none)
      if (second === 10) expect(figures?.perSecond).toEqual({ added: 3, completed: 0, failed: 0 })
      if (second === 20) {
        expect(figures?.perSecond).toEqual({ added: 1, completed: 0, failed: 0.1 })
        expect(figures?.total).toEqual({ added: 45, completed: 4, failed: 2 })
      }
    }
  })

  test('has nothing to write down while nothing changes', () => {
    const meter = new QueueMeter(0)
    meter.count('completed')
    expect(meter.look(1_000, none)?.perSecond.completed).toBe(1)
    for (let second = 2; second <= 11; second++) meter.look(second * 1_000, none)
    expect(meter.look(12_000, none)).toBeUndefined()
    expect(meter.look(13_000, { delayed: 1, retrying: 0 })?.delayed).toBe(1)
  })
})
