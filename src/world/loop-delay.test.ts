import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { NodeLoopDelayMeter } from './loop-delay.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'hrtime'] }))
afterEach(() => void vi.useRealTimers())

/** The meter's wake-ups in two seconds, in a loop that is idle for this share of the time. */
function wakeUps(idleShare: number): number {
  const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6
  const meter = new NodeLoopDelayMeter(10, () => idleShare * nowMs())
  let count = 0
  for (const endMs = nowMs() + 2_000; nowMs() < endMs; count++) vi.advanceTimersToNextTimer()
  meter.close()
  return count
}

test('samples an idle loop four times a second, and a busy one at full resolution', () => {
  expect(wakeUps(0.99)).toBeLessThanOrEqual(10)
  expect(wakeUps(0.1)).toBeGreaterThan(150)
})

test('reports the whole of a stall that begins between two samples', async () => {
  vi.useRealTimers()
  const meter = new NodeLoopDelayMeter()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 150)
  await expect.poll(() => meter.read().maxMs).toBeGreaterThan(135)
  meter.close()
})
