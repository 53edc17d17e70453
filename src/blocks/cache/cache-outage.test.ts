import { expect, test } from 'vitest'
import { z } from 'zod'
import { type App, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { type HealthSlot, StoreHealth } from '../../core/contracts/store-health.ts'
import { CacheService } from './cache-service.ts'
import type { Cache, CacheOptions } from './cache-types.ts'
import { maxUnsent } from './unsent-invalidations.ts'

/** A cache as `open` makes it. */
function opened<Value>(app: App, options: CacheOptions<Value>): Cache<Value> {
  const slot = app.store.control?.healthSlot as HealthSlot
  slot.health ??= new StoreHealth(app.store, app.world, { name: 'test' })
  return new CacheService(app).open('prices', options)
}

/** By the simulator's clock. */
async function msOf({ world }: App, call: () => Promise<unknown>): Promise<number> {
  const startMs = world.clock.monotonicMs()
  await call()
  return world.clock.monotonicMs() - startMs
}

test('without the store, only the first read waits, and values are kept for maxStale', () =>
  simulate(async (app, bed) => {
    const prices = opened(app, { load: (key) => key.length })
    await prices.get('hot')
    const heal = bed.isolate('app')
    expect(await msOf(app, () => prices.get('first'))).toBeLessThan(600)
    for (let second = 0; second < 20; second++) {
      expect(await msOf(app, () => prices.get('hot'))).toBe(0)
      expect(await msOf(app, () => prices.get(`cold ${second}`))).toBe(0)
      await sleep(app.world, 1_100)
    }
    expect(prices.statistics.loadsAlone).toBe(1 + 20 + 3)
    await expect(prices.get('')).rejects.toMatchObject({ code: 'invalid-argument' })
    heal()
    await sleep(app.world, 10_000)
    await prices.get('later')
    expect(await opened(app, {}).get('later')).toBe(5)
    expect(await keysUnder(app.store, '/althing/caches/loads/')).toEqual([])
  }))

test('a value that is loaded as the outage begins is not held back', () =>
  simulate(async (app, bed) => {
    const prices = opened(app, { load: () => bed.isolate('app') && 4 })
    await app.store.range({ key: 'none' })
    expect(await msOf(app, () => prices.get('tea'))).toBeLessThan(1_000)
    expect([await prices.get('tea'), prices.statistics.loads]).toEqual([4, 1])
  }))

test('an explicit waitTimeout still waits out a stall', () =>
  simulate(async (app, bed) => {
    const prices = opened(app, { load: () => 4, waitTimeout: '5s' })
    await prices.get('coffee')
    app.world.timers.after(1_500, bed.isolate('app'))
    await prices.get('tea')
    expect(prices.statistics.loadsAlone).toBe(0)
  }))

const invalidations: Record<string, (prices: Cache<number>) => Promise<unknown>> = {
  delete: (prices) => prices.delete('tea'),
  set: (prices) => prices.set('tea', 6),
  invalidateTag: (prices) => prices.invalidateTag('drinks'),
  clear: (prices) => prices.clear(),
  'more deletes than are remembered': async (prices) => {
    await prices.delete('tea')
    for (let i = 0; i < maxUnsent; i++) await prices.delete(`other ${i}`)
  },
}

test.for(Object.keys(invalidations))('after %s in an outage, the old value never returns', (name) =>
  simulate(async (app, bed) => {
    let price = 4
    const options: CacheOptions<number> = {
      ttl: '1h',
      load: (_, { keep }) => {
        keep({ tags: ['drinks'] })
        return price
      },
    }
    const prices = opened(app, options)
    await prices.get('tea')
    let theirs: number | undefined
    bed.spawn('other', async (own) => {
      for (const cache = opened(own, options); ; await sleep(own.world, 500)) theirs = await cache.get('tea')
    })
    await sleep(app.world, 1_000)
    const heal = bed.isolate('app')
    await sleep(app.world, 10_000)
    price = 6
    await invalidations[name]?.(prices)
    await sleep(app.world, 10_000)
    heal()
    for (let i = 0; i < 500; i++) {
      expect(await prices.get('tea')).toBe(6)
      await sleep(app.world, 20)
    }
    expect(theirs).toBe(6)
  }),
)

test('a cache with an unsent invalidation does not read the old value from the store', () =>
  simulate(async (app) => {
    const prices = opened<number>(app, { memory: false })
    await prices.set('tea', 4)
    await prices.set('coffee', 5)
    const txn = app.store.txn.bind(app.store)
    app.store.txn = () => Promise.reject(refusal('unavailable', 'the server is read-only'))
    expect(await prices.delete('tea')).toBe(false)
    expect([await prices.get('tea'), await prices.get('coffee')]).toEqual([undefined, 5])
    app.store.txn = txn
    await prices.set('tea', 6)
    await sleep(app.world, 5_000)
    expect(await prices.get('tea')).toBe(6)
  }))

test('without a loader and the store, get misses and set keeps the value briefly', () =>
  simulate(async (app, bed) => {
    const prices = opened<number>(app, {})
    bed.isolate('app')
    expect(await prices.get('tea')).toBeUndefined()
    expect(await prices.set('tea', 4)).toBe(false)
    expect(await prices.get('tea')).toBe(4)
    await expect(prices.set('tea', Number.NaN)).rejects.toMatchObject({ code: 'invalid-argument' })
    await expect(prices.delete('')).rejects.toMatchObject({ code: 'invalid-argument' })
    await prices.set('tea', 5)
    await sleep(app.world, 6_000)
    expect(await prices.get('tea')).toBeUndefined()
    await prices.close()
    expect(bed.process('app').log.lines).toContainEqual(
      expect.objectContaining({ level: 'warn', message: expect.stringContaining('unsent invalidations') }),
    )
  }))

test('set waits out a stall, and a later delete does not land before it', () =>
  simulate(async (app, bed) => {
    const prices = opened<number>(app, {})
    await prices.set('milk', 1)
    app.world.timers.after(2_000, bed.isolate('app'))
    const changes = [prices.set('tea', 4), prices.set('coffee', 5), prices.delete('coffee')]
    expect(await Promise.all(changes)).toEqual([true, true, false])
    await sleep(app.world, 10_000)
    const other = opened<number>(app, {})
    expect([await other.get('tea'), await other.get('coffee')]).toEqual([4, undefined])
  }))

test('a delete does not overtake the set before it', () =>
  simulate(async (app) => {
    const prices = opened<number>(app, {})
    await Promise.all([prices.set('tea', 4), prices.delete('tea')])
    expect(await prices.get('tea')).toBeUndefined()
  }))

test.for([false, true])(
  'with behind: %s, the writes of one process reach the source in their order',
  (behind) =>
    simulate(async (app) => {
      const saved: number[] = []
      const save = (_: string, value: number) => sleep(app.world, 50).then(() => saved.push(value))
      const prices = opened<number>(app, { save, behind })
      const values = [1, 2, 3, 4, 5, 6, 7, 8]
      await Promise.all(values.map((value) => prices.set('tea', value)))
      await sleep(app.world, 10_000)
      expect([saved, await prices.get('tea')]).toEqual([values, 8])
    }),
)

test.for(['before', 'after'])('a reader that opens %s a write-behind waits out a stall', (when) =>
  simulate(async (app, bed) => {
    const early = when === 'before' ? opened(app, { load: () => 4 }) : undefined
    await sleep(app.world, 1_000)
    await opened<number>(app, { save: () => new Promise(() => {}), behind: true }).set('tea', 6)
    const reader = early ?? opened(app, { load: () => 4 })
    await sleep(app.world, 1_000)
    app.world.timers.after(2_000, bed.isolate('app'))
    expect(await Promise.all([reader.get('tea'), opened(app, { load: () => 4 }).get('tea')])).toEqual([6, 6])
  }),
)

test('without the store, a key that is known to be unsaved fails, and other keys load', () =>
  simulate(async (app, bed) => {
    const save = (key: string) => (key === 'tea' ? new Promise(() => {}) : undefined)
    const [writer, reader] = [
      opened(app, { load: () => 4, save, behind: true }),
      opened(app, { load: () => 4 }),
    ]
    await sleep(app.world, 1_000)
    for (const key of ['tea', 'coffee']) await writer.set(key, 6)
    await sleep(app.world, 2_000)
    bed.isolate('app')
    await sleep(app.world, 10_000)
    for (const prices of [writer, reader]) {
      await expect(prices.get('tea')).rejects.toMatchObject({ code: 'unavailable' })
      expect([await prices.get('coffee'), await prices.get('milk')]).toEqual([4, 4])
    }
  }))

test('writes that need the store still fail', () =>
  simulate(async (app, bed) => {
    const through = opened<number>(app, { save: () => {} })
    const behind = opened<number>(app, { save: () => {}, behind: true })
    bed.isolate('app')
    await sleep(app.world, 10_000)
    const fence = { key: '/lock', token: 1 }
    for (const call of [
      () => through.set('tea', 4),
      () => through.delete('tea', { fence }),
      () => behind.delete('tea'),
    ])
      await expect(call()).rejects.toMatchObject({ retryable: true })
  }))

const price = z.object({ cents: z.number(), currency: z.string().default('EUR') })

test('an entry of an older shape is a miss, and a load replaces it', () =>
  simulate(async (app) => {
    const older = opened<unknown>(app, {})
    await older.set('tea', { euros: 4 })
    await older.set('coffee', { cents: 500 })
    await older.set('milk', null)
    expect(await opened(app, { schema: price }).get('tea')).toBeUndefined()
    const load = () => ({ cents: 400, currency: 'EUR' })
    const prices = opened(app, { schema: price, load, staleFor: '1h', graceFor: '1h' })
    expect(await prices.get('tea')).toEqual(load())
    expect(await prices.get('coffee')).toEqual({ cents: 500, currency: 'EUR' })
    expect(await prices.get('milk')).toBeNull()
    expect(prices.statistics).toMatchObject({ loads: 1, loadsAlone: 0 })
    expect(await opened(app, { schema: price }).get('tea')).toEqual(load())
  }))

test('a schema refuses wrong values where they enter, and transforms each value once', () =>
  simulate(async (app) => {
    const bad = { code: 'invalid-argument', details: { field: 'cents' } }
    const prices = opened<unknown>(app, { schema: price })
    await expect(prices.set('tea', { euros: 4 })).rejects.toMatchObject(bad)
    await expect(prices.getOrLoad('tea', () => ({ euros: 4 }))).rejects.toMatchObject(bad)
    expect(await keysUnder(app.store, '/althing/caches/loads/')).toEqual([])
    expect(() => opened(app, { schema: {} as never })).toThrow('schema')
    const schema = z.number().transform(async (euros) => euros * 100)
    expect(await opened(app, { schema, load: () => 4 }).get('tea')).toBe(400)
    expect(await opened(app, { schema }).get('tea')).toBe(400)
  }))
