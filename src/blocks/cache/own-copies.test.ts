import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { copyValue } from '../../core/base/copy-value.ts'
import { simulate } from '../../core/block/test-bed.test-support.ts'
import { CacheService } from './cache-service.ts'

const course = () => ({ prices: [100], at: new Date(0), logo: Buffer.from('a') })

test("neither a reader's nor the loader's later changes reach other callers", () =>
  simulate(async (app) => {
    const caches = new CacheService(app)
    const source = course()
    const cache = caches.open('courses', { load: () => source })
    const checkAndSpoil = (value: typeof source = expect.unreachable()) => {
      expect(value).toEqual(course())
      value.prices.pop()
      value.at.setTime(1)
      value.logo.fill(0)
    }
    for (const value of await Promise.all([cache.get('a'), cache.get('a')])) checkAndSpoil(value)
    checkAndSpoil(source)
    for (let round = 0; round < 2; round++) {
      checkAndSpoil(await cache.get('a'))
      checkAndSpoil(await cache.getOrLoad('a', course))
    }
    expect(cache.statistics).toMatchObject({ loads: 1, hits: 4 })
  }))

test.each([
  [false, true],
  [undefined, false],
] as const)('with copyValues: %s, sharing is %s', (copyValues, isShared) =>
  simulate(async (app) => {
    const caches = new CacheService(app)
    const cache = caches.open('courses', { load: () => [1], copyValues })
    expect((await cache.get('a')) === (await cache.get('a'))).toBe(isShared)
  }),
)

test('a copy has the same JSON, and a circular value is left alone', async () => {
  await fc.assert(fc.property(fc.json(), (text) => JSON.stringify(copyValue(JSON.parse(text))) === text))
  expect(JSON.stringify(copyValue(JSON.parse('{"__proto__":{"a":1}}')))).toBe('{"__proto__":{"a":1}}')
  const ring: unknown[] = []
  ring.push(ring, ring)
  expect(copyValue(ring)).toBe(ring)
})

test('the loading process gets a plain object, as the others do', () =>
  simulate(async (app) => {
    class Menu {
      cents = 100
    }
    const caches = new CacheService(app)
    const menu = await caches.open('menus', { load: () => new Menu() }).get('a')
    expect([menu instanceof Menu, menu?.cents]).toEqual([false, 100])
  }))
