import { expect, test } from 'vitest'
import { failed, offer } from '../../core/admission/open-load.test-support.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { numbers, serviceWith, withTopics } from './topic-bed.test-support.ts'

test('a producer sheds steady overload at once, keeps order, and takes a burst', () =>
  withTopics(async (_, app) => {
    let end = 0
    // Ten messages fill a batch: 50 messages a second.
    const topic = serviceWith(app, () => ({
      append: async (_partition, { records }) => {
        await pause(app.world, 200)
        end += records.length
        return { offset: end - records.length } as never
      },
    })).open<string>('load', { partitions: 1 })
    const data = 'x'.repeat(95_000)
    const stored: number[] = []
    const calls = await offer(
      app.world,
      [
        [150, 7_000],
        [25, 10_000],
      ],
      async (index) => {
        stored[(await topic.publish(data, { timeout: 2_000 })).offset ?? 0] = index
      },
    )
    const steady = calls.filter(({ atMs }) => atMs >= 4_000 && atMs < 7_000)
    expect(steady.length - failed(steady).length).toBeGreaterThan(0.85 * 150)
    expect(
      failed(steady).filter(({ result, tookMs }) => result !== 'overloaded none' || tookMs > 250),
    ).toEqual([])
    expect(failed(calls).filter(({ atMs }) => atMs > 8_000)).toEqual([])
    expect(stored.flat()).toEqual(stored.flat().sort((a, b) => a - b))
    await Promise.all(numbers(0, 300).map(() => topic.publish(data)))
  }))

test('at ten times its capacity, a producer sheds its backlog before the buffer holds only late calls', () =>
  withTopics(async (_, app) => {
    let end = 0
    // Two messages fill a batch: 100 messages a second. The buffer holds three seconds of them.
    const codec = { encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes }
    const topic = serviceWith(app, () => ({
      append: async (_partition, { records }) => {
        await pause(app.world, 20)
        end += records.length
        return { offset: end - records.length } as never
      },
    })).open<Uint8Array>('load', { partitions: 1, codec })
    const data = new Uint8Array(450_000)
    const stored: number[] = []
    const calls = await offer(app.world, [[1_000, 5_000]], async (index) => {
      stored[(await topic.publish(data, { timeout: 2_000 })).offset ?? 0] = index
    })
    const steady = calls.filter(({ atMs }) => atMs >= 2_000)
    expect(steady.length - failed(steady).length).toBeGreaterThan(0.85 * 300)
    expect(steady.filter(({ tookMs }) => tookMs > 250)).toEqual([])
    expect(failed(calls).filter(({ result }) => result !== 'overloaded none')).toEqual([])
    expect(stored.flat()).toEqual(stored.flat().sort((a, b) => a - b))
  }))
