import { expect, test } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { CacheService } from './cache-service.ts'

test('any burst of sets and deletes gives the results of the same calls in turn', () =>
  simulate(async (app) => {
    const cache = new CacheService(app).open<number>('prices')
    const other = new CacheService(app).open<number>('prices')
    const { random } = app.world

    for (let round = 0; round < 60; round++) {
      const key = `tea ${round}`
      let stored = random.float() < 0.5 ? -1 : undefined
      if (stored !== undefined) await cache.set(key, stored)
      const expected: boolean[] = []
      const calls = Array.from({ length: random.integer(2, 9) }, (_, value) => {
        const isSet = random.float() < 0.5
        expected.push(isSet || stored !== undefined)
        stored = isSet ? value : undefined
        return { isSet, result: isSet ? cache.set(key, value) : cache.delete(key) }
      })
      const results = await Promise.all(calls.map(({ result }) => result))
      // Of several deletes in a row, any one may be the one that finds the entry.
      expect(results.filter(Boolean)).toHaveLength(expected.filter(Boolean).length)
      expect(await other.get(key)).toBe(stored)
    }
  }))

test.for(['set', 'delete', 'both'])('a busy key builds up no backlog: %s', (calls) =>
  simulate(async (app) => {
    const cache = new CacheService(app).open<number>('prices')
    await cache.set('tea', 0)
    const write = (n: number) =>
      calls === 'delete' || (calls === 'both' && n % 2 === 1) ? cache.delete('tea') : cache.set('tea', n)
    const { revision } = await app.store.range({ key: 'none' })
    const startMs = app.world.clock.monotonicMs()
    await write(0)
    const oneMs = app.world.clock.monotonicMs() - startMs
    await Promise.all(Array.from({ length: 500 }, (_, n) => write(n)))
    expect(app.world.clock.monotonicMs() - startMs).toBeLessThan(30 * oneMs)
    expect((await app.store.range({ key: 'none' })).revision - revision).toBeLessThan(30)
  }),
)

test('a value that is refused replaces no older one', () =>
  simulate(async (app) => {
    const cache = new CacheService(app).open<unknown>('prices')
    const calls = [1, 2, 'x'.repeat(5_000_000)].map((value) => cache.set('tea', value))
    expect((await Promise.allSettled(calls)).map(({ status }) => status)).toEqual([
      'fulfilled',
      'fulfilled',
      'rejected',
    ])
    await sleep(app.world, 100)
    expect(await new CacheService(app).open('prices').get('tea')).toBe(2)
  }))
