import { expect, test } from 'vitest'
import { sharedAbortController } from '../base/shared-abort.ts'
import { insist } from '../block/insist.ts'
import { simulate, sleep } from '../block/test-bed.test-support.ts'
import { refusal } from '../contracts/errors.ts'

test('a crowd of failed calls retries slowly, and then as fast as the store answers', () =>
  simulate(async ({ world }) => {
    const { signal } = sharedAbortController()
    let [calls, isDown] = [0, true]
    const call = async (): Promise<void> => {
      calls += 1
      await sleep(world, 5)
      if (isDown) throw refusal('unavailable', 'no answer')
    }
    const crowd = Promise.all(Array.from({ length: 2_000 }, () => insist(world, signal, call)))
    await sleep(world, 5_000)
    expect(calls - 2_000).toBeLessThanOrEqual(600)
    isDown = false
    const fromMs = world.clock.monotonicMs()
    await crowd
    expect(world.clock.monotonicMs() - fromMs).toBeLessThan(1_200)
  }))

test('a retry that waits for its turn ends with its signal', () =>
  simulate(async ({ world }) => {
    const stop = sharedAbortController()
    const call = () => Promise.reject(refusal('unavailable', 'no answer'))
    const crowd = Promise.allSettled(Array.from({ length: 500 }, () => insist(world, stop.signal, call)))
    await sleep(world, 100)
    const fromMs = world.clock.monotonicMs()
    stop.abort()
    await crowd
    expect(world.clock.monotonicMs() - fromMs).toBeLessThan(10)
  }))
