import { expect, test } from 'vitest'
import { EngineThreads } from './engine-threads.ts'

test('reads leave the loop while the disk is slow, on two threads at most, and come back', async () => {
  let [nowMs, readMs, onLoop, threadsBusy, threadsMost] = [0, 0.01, 0, 0, 0]
  const threads = new EngineThreads(() => nowMs)
  const keys = Array.from({ length: 1_000 }, (_, i) => `${i}`)
  const read = async (): Promise<void> => {
    const found = await threads.read(keys, {
      now(key) {
        nowMs += readMs
        onLoop++
        return Buffer.from(key)
      },
      async later(some) {
        threadsMost = Math.max(threadsMost, ++threadsBusy)
        await new Promise(setImmediate)
        threadsBusy--
        return some.map((key) => Buffer.from(key))
      },
    })
    expect(found.map(String)).toEqual(keys)
  }
  await read()
  expect([onLoop, threadsMost, threads.isSlow]).toEqual([1_000, 0, false])
  readMs = 1
  await Promise.all([read(), read(), read()])
  expect([onLoop, threadsMost, threads.isSlow]).toEqual([1_005, 2, true])
  nowMs += 100
  readMs = 0.01
  await read()
  expect(onLoop).toBe(2_005)
})
