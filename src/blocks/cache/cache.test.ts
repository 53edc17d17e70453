import { expect, test } from 'vitest'
import {
  type App,
  eventually,
  keysUnder,
  simulate,
  sleep,
  withBed,
} from '../../core/block/test-bed.test-support.ts'
import { BloomFilter } from './bloom-filter.ts'
import { CacheService } from './cache-service.ts'
import type { CacheOptions } from './cache-types.ts'

interface User {
  readonly name: string
}

const ada: User = { name: 'ada' }

/** A cache in a process of its own. */
async function opened<Value = User>(app: App, options: CacheOptions<Value> = {}) {
  return new CacheService({ ...app, ttl: '2s' }).open<Value>('users', options)
}

test('a cold cache runs at most maxLoads loads at a time, and serves a whole burst', () =>
  simulate(async (app) => {
    const loads = { now: 0, max: 0 }
    const load = async (name: string) => {
      loads.max = Math.max(loads.max, ++loads.now)
      await sleep(app.world, 200)
      loads.now--
      return { name }
    }
    const users = await opened(app, { load, maxLoads: 3 })
    const all = Array.from({ length: 60 }, (_, i) => ({ name: `${i}` }))
    expect(await Promise.all(all.map(({ name }) => users.get(name)))).toEqual(all)
    expect(loads.max).toBe(3)
    await expect(opened(app, { maxLoads: 0 })).rejects.toThrow('maxLoads')
  }))

test('a value is loaded once, and served from the process then', () =>
  withBed(async (app) => {
    const asked: string[] = []
    const users = await opened(app, {
      load: async (id) => {
        asked.push(id)
        return { name: id }
      },
    })
    expect(await Promise.all([users.get('ada'), users.get('ada')])).toEqual([ada, ada])
    expect(await users.get('ada')).toEqual(ada)
    expect(asked).toEqual(['ada'])
    expect(users.statistics).toMatchObject({ entries: 1, hits: 1, misses: 2, loads: 1 })
  }))

test('all processes share one load; the others get its value', () =>
  withBed(async (app, bed) => {
    let loads = 0
    const got: (User | undefined)[] = []
    const loading = Promise.withResolvers<User>()
    const load = async (): Promise<User> => {
      loads++
      return await loading.promise
    }
    for (const name of ['a', 'b', 'c'])
      bed.spawn(name, async (own) => {
        const users = await opened(own, { load, waitTimeout: '1m' })
        got.push(...(await Promise.all(Array.from({ length: 100 }, () => users.get('ada')))))
      })
    await eventually(app.world, () => expect(loads).toBe(1))
    await sleep(app.world, 300)
    loading.resolve(ada)
    await eventually(app.world, () => expect(got).toHaveLength(300))
    expect(got.every((each) => each?.name === 'ada')).toBe(true)
    expect(loads).toBe(1)
    expect(await keysUnder(app.store, '/althing/caches/loads/')).toEqual([])
  }))

test('a loader that dies is replaced', () =>
  withBed(async (app, bed) => {
    let isLoading = false
    const first = bed.spawn('first', async (own) => {
      const users = await opened(own, {
        load: () => {
          isLoading = true
          return new Promise<never>(() => {})
        },
      })
      await users.get('ada')
    })
    await eventually(app.world, () => expect(isLoading).toBe(true))
    first.crash()
    const users = await opened(app, { load: () => ada, waitTimeout: '1m' })
    expect(await users.get('ada')).toEqual(ada)
    expect(await keysUnder(app.store, '/althing/caches/loads/')).toEqual([])
  }))

test('a caller does not wait for ever for the loader of another process', () =>
  withBed(async (app, bed) => {
    let isLoading = false
    bed.spawn('slow', async (own) => {
      const users = await opened(own, {
        load: () => {
          isLoading = true
          return new Promise<never>(() => {})
        },
      })
      await users.get('ada')
    })
    await eventually(app.world, () => expect(isLoading).toBe(true))
    const users = await opened(app, { load: () => ada, waitTimeout: 300 })
    expect(await users.get('ada')).toEqual(ada)
  }))

test('a change reaches the other processes, and the own one at once', () =>
  withBed(async (app, bed) => {
    const users = await opened(app)
    await users.set('ada', ada)
    const seen: (string | undefined)[] = []
    bed.spawn('reader', async (own) => {
      const theirs = await opened(own)
      for (;;) {
        seen.push((await theirs.get('ada'))?.name)
        await sleep(own.world, 20)
      }
    })
    await eventually(app.world, () => expect(seen.at(-1)).toBe('ada'))
    await users.set('ada', { name: 'augusta' })
    expect(await users.get('ada')).toEqual({ name: 'augusta' })
    await eventually(app.world, () => expect(seen.at(-1)).toBe('augusta'))
    expect(await users.delete('ada')).toBe(true)
    expect(await users.delete('ada')).toBe(false)
    expect(await users.get('ada')).toBeUndefined()
    await eventually(app.world, () => expect(seen.at(-1)).toBeUndefined())
  }))

test('a process that hears nothing serves no value from before for longer than maxStale', () =>
  withBed(async (app, bed) => {
    const users = await opened(app)
    await users.set('ada', ada)
    const seen: { readonly name: string | undefined; readonly atMs: number }[] = []
    bed.spawn('reader', async (own) => {
      const theirs = await opened(own, { maxStale: '1s', waitTimeout: 200 })
      for (;;) {
        const name = await theirs.get('ada').then(
          (user) => user?.name,
          () => 'failed',
        )
        seen.push({ name, atMs: own.world.clock.monotonicMs() })
        await sleep(own.world, 20)
      }
    })
    await eventually(app.world, () => expect(seen.at(-1)?.name).toBe('ada'))
    const heal = bed.isolate('reader')
    await users.set('ada', { name: 'augusta' })
    await eventually(app.world, () => expect(seen.at(-1)?.name).toBeUndefined())
    heal()
    await eventually(app.world, () => expect(seen.at(-1)?.name).toBe('augusta'))
  }))

test('a value loaded before a change is not kept after it', () =>
  withBed(async (app) => {
    const source = { name: 'old' }
    const reading = Promise.withResolvers<void>()
    const answering = Promise.withResolvers<void>()
    let loads = 0
    const users = await opened(app, {
      load: async () => {
        const { name } = source
        if (++loads > 1) return { name }
        reading.resolve()
        await answering.promise
        return { name }
      },
    })
    const before = users.get('ada')
    await reading.promise
    source.name = 'new'
    await users.delete('ada')
    const after = users.get('ada')
    expect(await after).toEqual({ name: 'new' })
    answering.resolve()
    expect(await before).toEqual({ name: 'old' })
    expect(await users.get('ada')).toEqual({ name: 'new' })
    expect(await (await opened(app)).get('ada')).toEqual({ name: 'new' })
  }))

test('that there is no value is kept too, for less long', () =>
  withBed(async (app) => {
    let loads = 0
    const load = (): undefined => {
      loads++
    }
    const users = await opened<User>(app, { load, missTtl: '2s' })
    expect(await users.get('nobody')).toBeUndefined()
    expect(await users.get('nobody')).toBeUndefined()
    expect(await (await opened<User>(app, { load })).get('nobody')).toBeUndefined()
    expect(loads).toBe(1)
    await sleep(app.world, 2_000)
    expect(await users.get('nobody')).toBeUndefined()
    expect(loads).toBe(2)
  }))

test('nobody is asked for what surely does not exist', () =>
  withBed(async (app) => {
    const asked: string[] = []
    const filter = new BloomFilter({ keys: 10 })
    filter.add('ada')
    const users = await opened<User>(app, {
      mayExist: (id) => filter.mayHave(id),
      load: (id) => {
        asked.push(id)
        return { name: id }
      },
    })
    expect([await users.get('ada'), await users.get('nobody')]).toEqual([ada, undefined])
    expect(asked).toEqual(['ada'])
  }))

test('a tag deletes the values that have it', () =>
  withBed(async (app) => {
    const users = await opened(app)
    await users.set('ada', ada, { tags: ['admins', 'staff'] })
    const rest = Array.from({ length: 100 }, (_, i) => `user${i}`)
    await Promise.all(rest.map((id) => users.set(id, { name: id }, { tags: ['staff'] })))
    await users.set('guest', { name: 'guest' })
    expect(await users.invalidateTag('admins')).toBe(1)
    expect(await users.get('ada')).toBeUndefined()
    expect(await users.get('user7')).toEqual({ name: 'user7' })
    expect(await users.invalidateTag('staff')).toBe(100)
    expect(await users.get('user7')).toBeUndefined()
    expect(await users.get('guest')).toEqual({ name: 'guest' })
    await users.clear()
    expect(await users.get('guest')).toBeUndefined()
    for (const kind of ['entries', 'tags', 'loads'])
      expect(await keysUnder(app.store, `/althing/caches/${kind}/`)).toEqual([])
  }))

test('a stale value is served at once while it is loaded anew', () =>
  withBed(async (app) => {
    let loads = 0
    const counts = await opened<number>(app, { load: () => ++loads, ttl: '1s', staleFor: '1m' })
    expect(await counts.get('visits')).toBe(1)
    await sleep(app.world, 1_000)
    expect(await counts.get('visits')).toBe(1)
    await eventually(app.world, async () => expect(await counts.get('visits')).toBe(2))
    expect(loads).toBe(2)
  }))

test('while the source is down the last value is served', () =>
  withBed(async (app) => {
    let isDown = false
    const load = (): User => {
      if (isDown) throw new Error('the database is down')
      return ada
    }
    const users = await opened(app, { load, ttl: '1s', graceFor: '1m' })
    expect(await users.get('ada')).toEqual(ada)
    isDown = true
    await expect(users.get('bob')).rejects.toThrow('the database is down')
    await sleep(app.world, 1_000)
    expect(await users.get('ada')).toEqual(ada)
    expect(users.statistics).toMatchObject({ loadsFailed: 2, staleHits: 1 })
  }))

test('what is saved reaches the source and the cache, and never comes back as it was', () =>
  withBed(async (app) => {
    const source = new Map<string, User>()
    const options: CacheOptions<User> = {
      load: (id) => source.get(id),
      save: async (id, user) => {
        if (user.name === '') throw new Error('a name is needed')
        await sleep(app.world, 20)
        source.set(id, user)
      },
    }
    const [users, others] = [await opened(app, options), await opened(app, options)]
    expect(await users.get('ada')).toBeUndefined()
    await Promise.all([users.set('ada', ada), others.set('ada', { name: 'augusta' })])
    expect(await users.get('ada')).toEqual(source.get('ada'))
    await expect(users.set('ada', { name: '' })).rejects.toThrow('a name is needed')
    expect(await users.get('ada')).toEqual(source.get('ada'))
  }))

test('what is saved later survives the process that wrote it, and is read meanwhile', () =>
  withBed(async (app, bed) => {
    const source = new Map<string, number>()
    const saves: number[] = []
    const options = (save: CacheOptions<number>['save']): CacheOptions<number> => ({
      load: (key) => source.get(key),
      save,
      behind: true,
    })
    let isWritten = false
    const writer = bed.spawn('writer', async (own) => {
      const stock = await opened(
        own,
        options(() => new Promise(() => {})),
      )
      await stock.set('apples', 1)
      await stock.set('apples', 2, { ttl: '1m' })
      isWritten = true
    })
    await eventually(app.world, () => expect(isWritten).toBe(true))
    const reader = await opened<number>(app, { load: (key) => source.get(key) })
    expect(await reader.get('apples')).toBe(2)
    writer.crash()
    const save = (key: string, value: number): void => {
      saves.push(value)
      source.set(key, value)
    }
    const stock = await opened(app, options(save))
    await eventually(app.world, () => expect(source.get('apples')).toBe(2))
    expect(saves).toEqual([1, 2])
    await eventually(app.world, async () => {
      const [entry] = (await app.store.range({ key: '/althing/caches/entries/users/apples' })).kvs
      expect(entry?.lease).not.toBe(0)
    })
    expect(await stock.get('apples')).toBe(2)
  }))

test('no invalidation of an unsaved value shows the old one of the source', () =>
  withBed(async (app) => {
    const source = new Map([['apples', 1]])
    const mayEnd = Promise.withResolvers<void>()
    const load = (key: string) => source.get(key)
    const save = (key: string, value: number) => mayEnd.promise.then(() => source.set(key, value))
    const stock = await opened<number>(app, { load, save, behind: true })
    const reader = await opened<number>(app, { load, memory: false })
    for (const [value, invalidate] of [
      [2, () => stock.delete('apples')],
      [3, () => stock.invalidateTag('fruit')],
      [4, () => reader.clear()],
    ] as const) {
      await stock.set('apples', value, { tags: ['fruit'] })
      await invalidate()
      expect([await reader.get('apples'), await stock.get('apples')]).toEqual([value, value])
    }
    mayEnd.resolve()
    await eventually(app.world, () => expect(source.get('apples')).toBe(4))
    // The invalidation still counts once the value is saved.
    source.set('apples', 5)
    await eventually(app.world, async () => expect(await reader.get('apples')).toBe(5))
    expect(await keysUnder(app.store, '/althing/caches/unsaved/')).toEqual([])
  }))

test('reads a stored entry with a stamp, and a stored mark whose job has ended', () =>
  simulate(async (app) => {
    const put = (key: string, text: string) =>
      app.store.txn({ then: [{ op: 'put', key: `/althing/caches/${key}`, value: Buffer.from(text) }] })
    await put(
      'entries/users/%5B7%5D',
      '{"value":"stored","writtenAtMs":1,"ttlMs":9000000000000,"stamp":"0123456789ab"}',
    )
    await put('unsaved/users/ada', '019b8f0e-5c00-7000-8000-000000000000')
    const users = await opened<string>(app, { load: () => 'loaded' })
    expect([await users.get('[7]'), await users.get('ada')]).toEqual(['stored', 'loaded'])
    expect(await users.wrap((id: number) => `user ${id}`)(7)).toBe('user 7')
    expect(await keysUnder(app.store, '/althing/caches/unsaved/')).toEqual([])
  }))

test("a process gets the results of its own function from others, and not another function's", () =>
  withBed(async (app) => {
    const things = () => new CacheService(app).open<string>('things')
    const findUser = (id: number) => `user ${id}`
    const findOrder = (id: number) => `order ${id}`
    expect(await things().wrap(findUser)(7)).toBe('user 7')
    const same = things()
    expect([await same.wrap(findUser)(7), same.statistics.loads]).toEqual(['user 7', 0])
    const other = things()
    expect(await other.get('[7]')).toBe('user 7')
    expect(await other.wrap(findOrder)(7)).toBe('order 7')
    expect(await other.delete('[7]')).toBe(true)
  }))

test('wraps a function, and warms many keys', () =>
  withBed(async (app) => {
    const calls: string[] = []
    const sums = await opened<number>(app)
    const add = sums.wrap((a: number, b: number) => {
      calls.push(`${a}+${b}`)
      return a + b
    })
    expect([await add(1, 2), await add(1, 2), await add(2, 1)]).toEqual([3, 3, 3])
    expect(calls).toEqual(['1+2', '2+1'])
    let [atATime, most] = [0, 0]
    const squares = new CacheService(app).open<number>('squares', {
      load: async (key) => {
        most = Math.max(most, ++atATime)
        await sleep(app.world, 10)
        atATime--
        return Number(key) ** 2
      },
    })
    await squares.warm(['1', '2', '3', '4', '5'], { concurrency: 2 })
    expect(most).toBe(2)
    expect(squares.statistics).toMatchObject({ entries: 5, loads: 5 })
  }))

test('refuses bad input by its name', () =>
  withBed(async (app) => {
    const caches = new CacheService(app)
    const bad = { code: 'invalid-argument' }
    expect(() => caches.open('', {})).toThrow('name')
    expect(() => caches.open('users', { ttl: 'soon' })).toThrow('ttl')
    expect(() => caches.open('users', { jitter: 2 })).toThrow('jitter')
    expect(() => caches.open('users', { behind: true })).toThrow('save')
    const users = caches.open<unknown>('users')
    await expect(users.get('')).rejects.toMatchObject(bad)
    await expect(users.set('ada', Number.NaN)).rejects.toMatchObject(bad)
    await expect(users.set('ada', ada, { tags: [''] })).rejects.toMatchObject(bad)
    await expect(users.getOrLoad('ada', () => Number.NaN)).rejects.toMatchObject(bad)
    await expect(users.warm(['ada'])).rejects.toMatchObject(bad)
    await caches.close()
    await expect(users.get('ada')).rejects.toMatchObject({ code: 'closed' })
  }))

test('a loader that dies is replaced within 10 s by default', () =>
  simulate(async (app, bed) => {
    const first = bed.spawn('first', async (own) => {
      await new CacheService(own).open('users', { load: () => new Promise(() => {}) }).get('ada')
    })
    await sleep(app.world, 1_000)
    first.crash()
    const diedMs = app.world.clock.monotonicMs()
    const users = await opened(app, { load: () => ada, waitTimeout: '1m' })
    expect(await users.get('ada')).toEqual(ada)
    // The lease, and a look at the key.
    expect(app.world.clock.monotonicMs() - diedMs).toBeLessThan(10_000 + 1_000)
    expect(users.statistics.loadsAlone).toBe(0)
  }))

test('a value of more than 1 MiB is returned, and loaded again each time', () =>
  simulate(async (app) => {
    const texts = await opened<string>(app, { load: (length) => 'x'.repeat(Number(length)) })
    for (const length of [1_000_000, 1_000_000, 2 ** 20, 2 ** 20])
      expect(await texts.get(`${length}`)).toHaveLength(length)
    expect(texts.statistics.loads).toBe(3)
  }))
