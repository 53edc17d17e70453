import { expect, test } from 'vitest'
import type { Timers } from '../contracts/world.ts'
import { thawedTimers } from './thawed-timers.ts'

function scene() {
  const pending = new Map<() => void, number>()
  let nowMs = 0
  const after: Timers['after'] = (delayMs, callback) => {
    pending.set(callback, nowMs + delayMs)
    return { cancel: () => void pending.delete(callback) }
  }
  const pass = (ms: number): void => {
    nowMs += ms
    for (const [callback, dueMs] of [...pending]) if (dueMs <= nowMs && pending.delete(callback)) callback()
  }
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs }
  return { pass, timers: thawedTimers({ clock, timers: { after, immediate() {} } }) }
}

test('after a freeze, a timeout leaves a moment for the answer that cancels it', () => {
  const { pass, timers } = scene()
  const fired: string[] = []
  timers.after(100, () => fired.push('on time'))
  const answered = timers.after(5_000, () => fired.push('answered'))
  timers.after(5_000, () => fired.push('unanswered'))
  pass(100)
  pass(60_000)
  expect(fired).toEqual(['on time'])
  answered.cancel()
  pass(200)
  expect(fired).toEqual(['on time', 'unanswered'])
})
