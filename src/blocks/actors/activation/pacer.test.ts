import { expect, test } from 'vitest'
import { Pacer } from './pacer.ts'

/** Each turn ends `calls` calls of 4 ms. New calls arrive within the last turn, as they do in Node.js. */
function isPacedAfter(turns: readonly { calls: number; startedMs: number }[]): boolean {
  let nowMs = 1_000
  const immediates: (() => void)[] = []
  const clock = { monotonicMs: () => nowMs, wallMs: () => 0 }
  const timers = { after: () => ({ cancel() {} }), immediate: (run: () => void) => void immediates.push(run) }
  const pacer = new Pacer({ clock, timers }, () => {})
  for (const { calls, startedMs } of turns) {
    for (const run of immediates.splice(0)) run()
    for (let call = 0; call < calls; call++) {
      nowMs += 4
      pacer.ended('run', startedMs)
    }
  }
  for (let call = 0; call < 20; call++) pacer.started('run', nowMs)
  return pacer.isAhead
}

test('calls that arrive during a long turn are paced', () => {
  expect(isPacedAfter([{ calls: 40, startedMs: 995 }])).toBe(true)
})

test('a burst that ends over two turns counts as one long turn', () => {
  expect(isPacedAfter([995, 998].map((startedMs) => ({ calls: 20, startedMs })))).toBe(true)
})

test('a steady flow of slow calls is not paced', () => {
  expect(isPacedAfter([0, 80, 160, 240].map((startedMs) => ({ calls: 20, startedMs })))).toBe(false)
})

test('a burst that ends in short turns is not paced', () => {
  expect(isPacedAfter(Array.from({ length: 50 }, () => ({ calls: 4, startedMs: 0 })))).toBe(false)
})
