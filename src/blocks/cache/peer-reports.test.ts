// Situations from public bug reports of other caches.
import { expect, test } from 'vitest'
import { aborted, type App, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { CacheService } from './cache-service.ts'
import { createMemoryCache } from './memory/memory-cache.ts'

const never = new Promise<never>(() => {})

function withCaches(body: (caches: CacheService, app: App) => Promise<void>): Promise<void> {
  return simulate((app) => body(new CacheService(app), app))
}

function soon({ world }: App, call: Promise<unknown>): Promise<unknown> {
  return Promise.race([call, sleep(world, 8_000).then(() => 'waiting')])
}

// bentocache#71
test('an invalidated value is served neither as stale nor in its grace', () =>
  withCaches(async (caches) => {
    const cache = caches.open('users', { staleFor: '10m', graceFor: '10m' })
    await cache.getOrLoad('a', () => 1, { tags: ['eu'] })
    await cache.invalidateTag('eu')
    await expect(cache.getOrLoad('a', () => Promise.reject(new Error('down')))).rejects.toThrow('down')
  }))

// lru-cache#274
test('what a load returns after its signal has fired is not kept', () =>
  withCaches(async (caches, { world }) => {
    const cache = caches.open('users')
    const caller = new AbortController()
    world.timers.after(3_000, () => caller.abort())
    const got = cache.getOrLoad('a', (_, { signal }) => aborted(signal).then(() => null), {
      signal: caller.signal,
    })
    await expect(got).rejects.toMatchObject({ code: 'aborted' })
    await sleep(world, 500)
    expect(await cache.getOrLoad('a', () => 'ada')).toBe('ada')
  }))

// lru-cache#388
test('a load that never looks at its signal fills the cache after its caller has left', () =>
  withCaches(async (caches, { world }) => {
    const cache = caches.open('users')
    const caller = new AbortController()
    world.timers.after(3_000, () => caller.abort())
    const got = cache.getOrLoad('a', () => sleep(world, 4_000).then(() => 'ada'), { signal: caller.signal })
    await expect(got).rejects.toMatchObject({ code: 'aborted' })
    await sleep(world, 5_000)
    expect(await cache.get('a')).toBe('ada')
  }))

// lru-cache#319
test('the signal of a load that succeeded does not fire', () =>
  withCaches(async (caches) => {
    const signals: AbortSignal[] = []
    await caches.open('users').getOrLoad('a', (_, { signal }) => signals.push(signal))
    expect(signals.map((signal) => signal.aborted)).toEqual([false])
  }))

// lru-cache#231
test('an empty value can be weighed by its length', () =>
  withCaches(async (caches) => {
    const cache = caches.open<string>('pages', { memory: { maxWeight: 100, weigh: (page) => page.length } })
    expect(await cache.getOrLoad('a', () => '')).toBe('')
    expect(cache.statistics.entries).toBe(1)
  }))

// ocache#85
test('a load that never ends does not block later callers', () =>
  withCaches(async (caches, app) => {
    const cache = caches.open('users', { waitTimeout: '5s' })
    await cache.set('b', 1)
    void cache.getOrLoad('a', () => never)
    for (let second = 0; second < 7; second++) {
      await sleep(app.world, 1_000)
      await cache.get('b')
    }
    expect(
      await soon(
        app,
        cache.getOrLoad('a', () => 'ada'),
      ),
    ).toBe('ada')
  }))

test('closing a cache ends the wait for a load, and frees the key', () =>
  withCaches(async (caches, app) => {
    const cache = caches.open('users', { load: () => never })
    app.world.timers.after(3_000, () => void cache.close())
    await expect(soon(app, cache.get('a'))).rejects.toMatchObject({ code: 'closed' })
    await sleep(app.world, 500)
    expect(await keysUnder(app.store, '/althing/caches/loads/')).toEqual([])
  }))

// cacheable#967
test('a load can ask another cache for the same key', () =>
  withCaches(async (caches) => {
    const inner = caches.open('rows', { load: () => 'ada' })
    expect(await caches.open('users', { load: (id) => inner.get(id) }).get('a')).toBe('ada')
    expect(inner.statistics).toMatchObject({ loads: 1, loadsAlone: 0 })
  }))

// cacheable#1147
test('wrap never mistakes one object for another', () =>
  withCaches(async (caches) => {
    let calls = 0
    const counted = caches.open('texts').wrap<[unknown], number>(() => ++calls)
    const all = [1, 2].flatMap((n) => [
      new Set([n]),
      { by: new Map([[0, n]]) },
      new RegExp(`${n}`),
      new URLSearchParams(`a=${n}`),
      BigInt(n),
      [n],
    ])
    for (const given of [...all, ...all]) expect(await counted(given)).toBe(all.indexOf(given) + 1)
  }))

// FusionCache#644
test('a load whose value is not to be kept frees the key', () =>
  withCaches(async (caches, { store }) => {
    await caches.open('users').getOrLoad('a', (_, { keep }) => keep({ ttl: 0 }))
    expect(await keysUnder(store, '/althing/caches/loads/')).toEqual([])
  }))

// SQLDataSource#31
test('a key can have line breaks and tabs', () =>
  withCaches(async (caches) => {
    const cache = caches.open('rows')
    expect(await cache.getOrLoad('select 1\n\tfrom a', () => 1, { tags: ['a'] })).toBe(1)
    expect(await cache.invalidateTag('a')).toBe(1)
  }))

test('a cache with wrong options starts no worker', () =>
  withCaches(async (caches, { store, world }) => {
    for (const wrong of [{ ttl: 'soon' }, { memory: { maxEntries: 0 } }])
      expect(() => caches.open('users', { save: () => {}, behind: true, ...wrong })).toThrow(/ttl|maxEntries/)
    await sleep(world, 3_000)
    expect(await keysUnder(store, '/althing/queues/')).toEqual([])
  }))

test('a memory cache refuses a time that is text', () =>
  withCaches(async (_, { world }) => {
    expect(() => createMemoryCache({ world, ttl: 'soon' })).toThrow(/ttl/)
  }))
