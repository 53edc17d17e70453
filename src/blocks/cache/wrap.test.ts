import { expect, test } from 'vitest'
import { type App, withBed } from '../../core/block/test-bed.test-support.ts'
import { CacheService } from './cache-service.ts'
import { keyOfArguments } from './key-of-arguments.ts'

/** As another process opens it. */
const opened = (app: App) => new CacheService(app).open<string>('things')
const finderOf = (table: string) => (id: number) => `${table} ${id}`
const findUser = (id: number) => `user ${id}`

test('a cache wraps one function without a key, and any number with one', () =>
  withBed(async (app) => {
    const cache = opened(app)
    const user = finderOf('user')
    for (const _ of [1, 2]) expect(await cache.wrap(user)(7)).toBe('user 7')
    expect(cache.statistics.loads).toBe(1)
    expect(() => cache.wrap(finderOf('order'))).toThrow(expect.objectContaining({ code: 'conflict' }))
    expect(await cache.wrap(finderOf('order'), { key: (id) => `order ${id}` })(7)).toBe('order 7')
  }))

test('two functions with the same code do not share results through two handles of one cache', () =>
  withBed(async (app) => {
    const caches = new CacheService(app)
    const cached = (table: string) => caches.open<string>('things').wrap(finderOf(table))
    expect([await cached('user')(7), await cached('order')(7)]).toEqual(['user 7', 'order 7'])
  }))

test('a result without a stamp is used', () =>
  withBed(async (app) => {
    const value = Buffer.from(`{"value":"stored","writtenAtMs":${app.world.clock.wallMs()},"ttlMs":3600000}`)
    await app.store.txn({ then: [{ op: 'put', key: '/althing/caches/entries/things/seven', value }] })
    const cache = opened(app)
    cache.wrap(findUser)
    expect(await cache.getOrLoad('seven', () => 'loaded')).toBe('stored')
  }))

class Account {
  readonly kind = 'account'
  readonly #id = 7
  get id(): number {
    return this.#id
  }
}
const cycle: Record<string, unknown> = {}
cycle['self'] = cycle

test.each<[string, unknown]>([
  ['a Request', new Request('http://127.0.0.1/')],
  ['headers in an object', { headers: new Headers({ 'x-user': 'ada' }) }],
  ['a function', () => 1],
  ['a field that a symbol names', { [Symbol('greater than')]: 5 }],
  ['private fields', new Account()],
  ['a promise', Promise.resolve(1)],
  ['a cycle', cycle],
])('%s makes no default key', (_, argument) => {
  expect(() => keyOfArguments(1, argument)).toThrow(
    expect.objectContaining({ code: 'invalid-argument', details: { field: 'key' } }),
  )
})

test('data makes a key, and different data another', () => {
  class Page {
    readonly size = 10
    get half(): number {
      return this.size / 2
    }
  }
  class NoFilter {}
  const values = [
    undefined,
    null,
    {},
    { size: 10 },
    new Page(),
    new NoFilter(),
    new Date(0),
    new Set([1]),
    1n,
  ]
  expect(new Set(values.map((value) => keyOfArguments(value))).size).toBe(values.length)
  const { signal } = new AbortController()
  expect(keyOfArguments(7, { signal, page: undefined })).toBe('[7,{"signal":{}}]')
})
