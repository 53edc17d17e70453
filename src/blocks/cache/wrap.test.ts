import { expect, onTestFinished, test } from 'vitest'
import { open } from '../althing.ts'

test('two functions on one cache keep their results apart, and one wrapped twice shares them', async () => {
  const althing = await open('memory:')
  onTestFinished(() => althing.close())
  const cache = althing.caches.open<string>('things')
  let loads = 0
  const user = (id: number) => `user ${id}, load ${++loads}`
  const order = (id: number) => `order ${id}, load ${++loads}`
  for (const _ of [1, 2])
    expect([await cache.wrap(user)(7), await cache.wrap(order)(7)]).toEqual([
      'user 7, load 1',
      'order 7, load 2',
    ])
})
