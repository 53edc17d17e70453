import { getEventListeners, once } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { anySignal, eachWithAnySignal, withAnySignal } from './any-signal.ts'

const listeners = (signal: AbortSignal) => getEventListeners(signal, 'abort').length

test('fires with the reason of the first source, and lets go of the others', () => {
  const [first, second] = [new AbortController(), new AbortController()]
  const signals = Array.from({ length: 20 }, () => anySignal([first.signal, undefined, second.signal]))
  expect(listeners(first.signal)).toBe(1)
  second.abort('second')
  expect(signals.map(({ reason }) => reason)).toEqual(Array(20).fill('second'))
  expect(anySignal([first.signal, second.signal]).reason).toBe('second')
  expect(listeners(first.signal)).toBe(0)
})

test('work that has ended leaves nothing behind, and other work goes on following', async () => {
  const source = new AbortController()
  await expect(withAnySignal([source.signal], () => Promise.reject(new Error('no')))).rejects.toThrow('no')
  const ones = eachWithAnySignal([source.signal], async function* () {
    for (;;) yield 1
  })
  for await (const _ of ones) break
  expect(listeners(source.signal)).toBe(0)
  const lasting = anySignal([source.signal])
  const ended = await withAnySignal([source.signal], async (signal) => signal)
  source.abort()
  expect([lasting.aborted, ended.aborted]).toEqual([true, false])
})

test('a timeout that nobody else refers to survives a garbage collection', async () => {
  setFlagsFromString('--expose-gc')
  const signal = anySignal([AbortSignal.timeout(300)])
  const later = AbortSignal.timeout(301)
  const isOver = once(later, 'abort')
  await setImmediate()
  runInNewContext('gc')()
  await isOver
  expect(signal.reason).toMatchObject({ name: 'TimeoutError' })
})
