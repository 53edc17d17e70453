import { afterEach, describe, expect, test } from 'vitest'
import { Membership } from '../../membership/membership.ts'
import { openDatagramTransport } from '../../membership/membership-transport.ts'
import { createNodeWorld } from '../../../world/node-world.ts'
import { type Conflict, openReplicatedCache, type ReplicatedCacheOptions } from './replicated-cache.ts'

const warnings: string[] = []
const logger = { log: (_: string, message: string): void => void warnings.push(message) }
const world = createNodeWorld({ dataFolder: '/nonexistent', logger })

describe('a replicated cache', () => {
  const open: { close(): Promise<void> }[] = []
  afterEach(async () => {
    for (const each of open.splice(0).toReversed()) await each.close()
  })

  async function member(id: string, others: readonly Membership[] = []): Promise<Membership> {
    const transport = await openDatagramTransport(world, { listen: '127.0.0.1:0' })
    const members = new Membership({ world, transport }, { id, probeInterval: 200 })
    open.push(members)
    await members.join(others.map(({ self }) => self.address))
    return members
  }

  async function cacheOf<V>(members: Membership, options: Partial<ReplicatedCacheOptions<V>> = {}) {
    const cache = await openReplicatedCache<V>({ world, members }, { name: 'carts', ...options })
    open.push(cache)
    return cache
  }

  test('gives each reader its own copy', async () => {
    const parts = { world, members: await member('a') }
    const cache = await openReplicatedCache<string[]>(parts, { name: 'carts' })
    open.push(cache)
    cache.set('ada', ['tea'])
    cache.get('ada')?.pop()
    expect(cache.get('ada')).toEqual(['tea'])
  })

  async function pair<V>(options: Partial<ReplicatedCacheOptions<V>> = {}) {
    const first = await member('a')
    const second = await member('b', [first])
    const caches = [await cacheOf<V>(first, options), await cacheOf<V>(second, options)] as const
    await expect.poll(() => caches.map(({ stats }) => stats.members)).toEqual([1, 1])
    return caches
  }

  test('gives what another member has written, and what it has deleted', async () => {
    const [a, b] = await pair<{ items: number }>()
    a.set('ada', { items: 3 })
    expect(a.get('ada')).toEqual({ items: 3 })
    await expect.poll(() => b.get('ada')).toEqual({ items: 3 })
    expect([...b.keys()]).toEqual(['ada'])
    expect(b.delete('ada')).toBe(true)
    expect([b.get('ada'), b.delete('ada'), [...b.keys()]]).toEqual([undefined, false, []])
    await expect.poll(() => a.get('ada')).toBeUndefined()
  })

  test('fills a member that comes later, and is heard of by those of other names in nothing', async () => {
    const first = await member('a')
    const a = await cacheOf<number>(first)
    for (let i = 0; i < 2_000; i++) a.set(`key-${i}`, i)
    const second = await member('b', [first])
    const other = await cacheOf<number>(second, { name: 'others' })
    const b = await cacheOf<number>(second)
    expect([...b.keys()].length).toBe(2_000)
    expect(b.get('key-1999')).toBe(1_999)
    expect([...other.keys()]).toEqual([])
  })

  test('opens and closes without loss when it holds more than a send queue does', async () => {
    const options = { secret: 'sixteen bytes or more', compareEvery: '1h' } as const
    const value = 'x'.repeat(100_000)
    const first = await member('a')
    const a = await cacheOf<string>(first, options)
    for (let i = 0; i < 200; i++) a.set(`early-${i}`, value)
    const b = await cacheOf<string>(await member('b', [first]), options)
    expect(b.stats.entries).toBe(200)
    for (let i = 0; i < 200; i++) a.set(`late-${i}`, value)
    await a.close()
    expect(b.stats.entries).toBe(400)
  })

  test.each([
    { resolve: 'last-writer' as const, read: ['b'], lost: 1 },
    { resolve: 'siblings' as const, read: ['b', 'a'], lost: 0 },
    { resolve: (newer: string[], older: string[]) => [...older, ...newer], read: ['a', 'b'], lost: 0 },
  ])('settles what was written at the same time by its policy: $resolve', async ({ resolve, read, lost }) => {
    const told: Conflict<string[]>[] = []
    const onConflict = (conflict: Conflict<string[]>): void => void told.push(conflict)
    const first = await member('a')
    const second = await member('b')
    const options = { resolve, onConflict, compareEvery: 50 }
    const a = await cacheOf<string[]>(first, options)
    const b = await cacheOf<string[]>(second, options)
    a.set('k', ['a'])
    // Each cache has set its clock by whole milliseconds, so the next one may not be later for both.
    await expect.poll(() => world.clock.wallMs()).toBeGreaterThan(world.clock.wallMs() + 100)
    b.set('k', ['b'])
    await second.join([first.self.address])
    const seen = (cache: typeof a): unknown => [cache.get('k')].flat(2)
    await expect.poll(() => [seen(a), seen(b)]).toEqual([read, read])
    expect(told.length).toBeGreaterThan(0)
    expect(told.every((conflict) => conflict.lost.length === lost && conflict.key === 'k')).toBe(true)
    expect(a.stats.lost + b.stats.lost).toBe(told.length * lost)
    // A write that knows them ends the conflict.
    a.set('k', ['c'])
    await expect.poll(() => seen(b)).toEqual(['c'])
  })

  test('asks the others for a fresh value, and mends those that are behind', async () => {
    // What is compared by itself comes too late to matter.
    const [a, b] = await pair<string>({ compareEvery: '1h' })
    a.set('k', 'new')
    expect(await b.getFresh('k', { timeout: '20s' })).toBe('new')
    expect(await b.getFresh('nothing', { timeout: '20s' })).toBeUndefined()
    const aborted = AbortSignal.abort()
    await expect(b.getFresh('k', { signal: aborted })).rejects.toMatchObject({ code: 'aborted' })
  })

  test('makes room by dropping the oldest writes, at all members', async () => {
    const [a, b] = await pair<number>({ maxEntries: 10 })
    for (let i = 0; i < 30; i++) a.set(`key-${i}`, i)
    const newest = Array.from({ length: 10 }, (_, i) => `key-${20 + i}`)
    expect([...a.keys()].toSorted()).toEqual(newest)
    expect(a.stats).toMatchObject({ entries: 10, evicted: 20, expired: 0 })
    await expect.poll(() => [...b.keys()].toSorted()).toEqual(newest)
  })

  test('goes on alone when its membership ends, and refuses after its own end', async () => {
    const [a, b] = await pair<number>()
    a.set('k', 1)
    await expect.poll(() => b.get('k')).toBe(1)
    await open[0]?.close()
    await expect.poll(() => a.stats.members).toBe(0)
    a.set('k', 2)
    expect(a.get('k')).toBe(2)
    await a.close()
    await a.close()
    expect(() => a.get('k')).toThrow(/closed/)
    expect(() => a.set('k', 3)).toThrow(/closed/)
    await expect(a.getFresh('k')).rejects.toMatchObject({ code: 'closed' })
  })

  test('stays where others find it when the program changes its tags', async () => {
    const members = await member('a')
    await cacheOf<number>(members, { compareEvery: 20 })
    const { tags } = members.self
    members.setTags({ role: 'worker' })
    await expect.poll(() => members.self.tags).toEqual({ role: 'worker', ...tags })
    // No room is left for its own: it goes on all the same.
    members.setTags({ role: 'x'.repeat(390) })
    await expect.poll(() => warnings.join()).toContain('could not advertise the address')
  })

  test('ends together with its membership', async () => {
    const members = await member('a')
    const cache = await cacheOf<number>(members)
    await Promise.all([members.close(), cache.close()])
    expect(() => cache.keys().next()).not.toThrow()
    await expect(cacheOf(members)).rejects.toMatchObject({ code: 'closed' })
  })

  test('refuses what it may not be given, by its name', async () => {
    const members = await member('a')
    const cache = await cacheOf<unknown>(members)
    const circle: Record<string, unknown> = {}
    circle['self'] = circle
    for (const value of [undefined, Number.NaN, circle, () => {}])
      expect(() => cache.set('k', value)).toThrow(/value/)
    for (const key of ['', 'x'.repeat(1_025), 7 as unknown as string])
      expect(() => cache.set(key, 1)).toThrow(/key/)
    expect(() => cache.set('k', 'x'.repeat(256 * 1_024 - 1))).toThrow(
      expect.objectContaining({ code: 'too-large' }),
    )
    expect(cache.stats.entries).toBe(0)
    cache.set('x'.repeat(1_024), 'x'.repeat(256 * 1_024 - 2))
    for (const [field, options] of Object.entries({
      name: { name: '' },
      resolve: { resolve: 'first' as 'siblings' },
      ttl: { ttl: 5 },
      maxEntries: { maxEntries: 0 },
      maxBytes: { maxBytes: 10 },
      compareEvery: { compareEvery: 0 },
      secret: { listen: '0.0.0.0:0' },
      tags: { name: '/'.repeat(200) },
    }))
      await expect(cacheOf(members, options), field).rejects.toMatchObject({
        code: 'invalid-argument',
        message: expect.stringContaining(field),
      })
  })
})
