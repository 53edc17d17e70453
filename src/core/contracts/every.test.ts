import { expect, test } from 'vitest'
import { VirtualTime } from '../../testing/world/virtual-time.ts'
import { every } from './every.ts'

test.each([
  { isCancelled: false, calls: [10, 110, 120] },
  { isCancelled: true, calls: [10] },
])(
  'waits for slow work before the next pause; cancelled meanwhile: $isCancelled',
  async ({ isCancelled, calls }) => {
    const time = new VirtualTime()
    const timers = { after: (ms: number, call: () => void) => ({ cancel: time.after(ms, call) }) }
    const slow = Promise.withResolvers<void>()
    const seen: number[] = []
    const timer = every(timers, 10, () => (seen.push(time.nowMs) === 1 ? slow.promise : undefined))
    time.runUntil(100)
    if (isCancelled) timer.cancel()
    slow.resolve()
    await slow.promise
    time.runUntil(125)
    expect(seen).toEqual(calls)
  },
)
