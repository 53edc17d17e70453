import { expect, onTestFinished, test, vi } from 'vitest'
import { Vitals } from './vitals.ts'

function vitalsAt(busyShare: number): Vitals {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const after = (delayMs: number, callback: () => void) => {
    const timer = setTimeout(callback, delayMs)
    return { cancel: () => clearTimeout(timer) }
  }
  const meter = { read: () => ({ meanMs: 2, p50Ms: 1, p99Ms: 80, maxMs: 600 }), reset() {}, close() {} }
  return new Vitals(
    { after } as never,
    meter,
    () => ({}),
    () => busyShare,
  )
}

test.each([
  [30, 0.5, 30],
  [30, 1, 0],
  [200, 1, 200],
])('writes of %d ms at a processor use of %d count as %d ms of the disk', (waitMs, busyShare, blamedMs) => {
  const vitals = vitalsAt(busyShare)
  for (let i = 0; i < 20; i++) vitals.synced(waitMs / 1_000, waitMs)
  vi.advanceTimersByTime(1_000)
  expect(vitals.read().diskWaitP99Ms).toBe(blamedMs)
})

test('a stall shows at once, and slowness is sustained after three periods', () => {
  const vitals = vitalsAt(0)
  expect(vitals.read()).toMatchObject({ loopDelay: { maxMs: 600 }, sustainedP99Ms: { loop: 0 } })
  const minutes = [30, 30, 30, 2].map((waitMs) => {
    for (let i = 0; i < 20; i++) vitals.synced(waitMs / 1_000, waitMs)
    vi.advanceTimersByTime(60_000)
    return vitals.read().sustainedP99Ms
  })
  expect(minutes).toEqual([0, 0, 30, 2].map((disk) => ({ disk, loop: 80 })))
})
