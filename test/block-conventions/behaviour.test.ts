// What the declarations cannot show: the effect of durations, lists, close() and mistyped names.
import { describe, expect, expectTypeOf, onTestFinished, test, vi } from 'vitest'
import { z } from 'zod'
import { createMemoryCache } from '../../src/blocks/cache/index.ts'
import { runCommand } from '../../src/programs/command/command-run.test-support.ts'
import { nearestName } from '../../src/core/base/nearest-name.ts'
import { eventually, simulate, sleep } from '../../src/core/block/test-bed.test-support.ts'
import { Althing, open, openBlobs } from '../../src/index.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'

const names = ['a', 'aa', 'b', 'c', 'é']

async function all<Item>(items: AsyncIterable<Item>, field: keyof Item): Promise<unknown[]> {
  const found = []
  for await (const item of items) found.push(item[field])
  return found
}

describe('options', () => {
  test('an unknown one changes nothing, and the error suggests a name', async () => {
    await using althing = await open('memory:')
    await expect(althing.store.put('a', 1, { laese: 1 } as object)).rejects.toThrow(
      'timeout; did you mean "lease"?',
    )
    expect(await althing.store.get('a', { other: undefined } as object)).toBeUndefined()
    await expect(open('memory:', { maxOutgae: '1m' } as object)).rejects.toThrow('"maxOutage"')
  })

  test("a call passes on none that Althing's own calls refuse", async () => {
    await using althing = await open('memory:', { accept: ['durable'] })
    const { fence } = await althing.locks.acquire('a')
    expect(await althing.store.update('a', () => 1, { fence, timeout: '1m' })).toBe(1)
    await althing.caches.open('a', { load: () => 1 }).warm(['a'], { concurrency: 1 })
  })

  test('a timeout ends the call at its time', () =>
    simulate(async ({ store, world }, bed) => {
      bed.isolate('node')
      const startMs = world.clock.monotonicMs()
      await expect(new Althing(store, world).store.get('a', { timeout: '1s' })).rejects.toMatchObject({
        retryable: true,
      })
      expect(Math.round((world.clock.monotonicMs() - startMs) / 1_000)).toBe(1)
    }))

  test('a timeout ends a slow load or upload, and spares a call that is in time', () =>
    simulate(async ({ world }) => {
      const { caches, files } = await open('memory:', { world, accept: ['durable'] })
      const cache = caches.open('a', { load: () => sleep(world, 3_000).then(() => 1) })
      await expect(cache.get('a', { timeout: '1s' })).rejects.toMatchObject({ code: 'timeout' })
      expect(await cache.get('a', { timeout: '3s' })).toBe(1)
      async function* slowly() {
        yield await sleep(world, 3_000).then(() => Buffer.from('late'))
      }
      await expect(files.write('/a', slowly(), { timeout: '1s' })).rejects.toMatchObject({ code: 'timeout' })
      await files.write('/a', slowly(), { timeout: '5s' })
      expect(await files.readText('/a', { timeout: '1s' })).toBe('late')
    }))

  test('a memory cache takes durations', () =>
    simulate(async ({ world }) => {
      const cache = createMemoryCache({ world, ttl: '1m' })
      cache.set('usual', 1)
      cache.set('long', 1, { ttl: '2m' })
      cache.set('idle', 1, { ttl: Infinity, idle: '1s' })
      await sleep(world, 90_000)
      expect([...cache.keys()]).toEqual(['long'])
    }))

  test("a topic's retention may be a duration", async () => {
    await using althing = await open('memory:')
    const topic = althing.topics.open('a', { retention: '2s', schema: z.number() })
    expectTypeOf(topic.publish).parameter(0).toBeNumber()
    expect((await topic.describe()).retentionMs).toBe(2_000)
    await topic.configure({ retention: 3_000 })
    expect((await topic.describe()).retentionMs).toBe(3_000)
  })

  test("each handle's retention is compared with its topic's, and a conflict is reported once", async () => {
    const logger = { debug() {}, info() {}, error() {}, warn: vi.fn() }
    await using althing = await open('memory:', { logger })
    await althing.topics.open('a', { retention: '7d' }).publish(1)
    for (const data of [2, 3]) await althing.topics.open('a', { retention: { time: '1d' } }).publish(data)
    expect(JSON.stringify(logger.warn.mock.calls).match(/conflicting options/g)).toHaveLength(1)
  })
})

describe.each([1, 2, 5])('for await, with pages of %i', (limit) => {
  test('gives every key of the store in both orders', async () => {
    await using althing = await open('memory:')
    const keys = names.map((name) => `k/${name}`)
    for (const key of ['j', ...keys, 'l']) await althing.store.put(key, 1)
    expect((await althing.store.list('k/', { limit })).items).toHaveLength(limit)
    expect(await all(althing.store.list('k/', { limit, from: 'k/aa' }), 'key')).toEqual(keys.slice(1))
    expect(await all(althing.store.list('k/', { limit, order: 'descending' }), 'key')).toEqual(
      keys.toReversed(),
    )
  })

  test('gives every file, blob and entry of a read model', async () => {
    await using althing = await open('memory:', { accept: ['durable'] })
    const blobs = await openBlobs('memory:')
    onTestFinished(() => blobs.close())
    const events = althing.topics.events('a', { types: { a: {} } })
    const projection = events.projection('a', { apply: ({ stream }, state) => state.put(stream, 1) })
    projection.start()
    for (const name of names) {
      await althing.files.write(`/${name}`, '')
      await blobs.put(name, new Uint8Array(1), { timeout: '1m' })
      await events.append(name, [{ type: 'a', data: 1 }], { expectedVersion: 0 })
    }
    await projection.caughtUp()
    expect(await all(althing.files.list('/', { limit }), 'name')).toEqual(names)
    expect(await all(blobs.list({ limit }), 'key')).toEqual(names)
    expect(await all(events.readModel('a').list('', { limit }), 'key')).toEqual(names)
    await expect(all(blobs.list({ colour: 1 } as object), 'key')).rejects.toThrow('colour is not an option')
  })
})

const workers = {
  async subscription({ bus }: Althing, work: () => Promise<void>) {
    const subscription = await bus.subscribe('a', work)
    await Promise.all([bus.publish('a', 1), bus.publish('a', 2)])
    return subscription
  },
  async consumer({ topics }: Althing, work: () => Promise<void>) {
    await topics.open('a').publishMany([{ data: 1 }, { data: 2 }])
    const consumer = topics.open('a').consume('a')
    void (async () => {
      for await (const _ of consumer) await work()
    })()
    return consumer
  },
}

describe.each(Object.entries(workers))('a %s', (_, start) => {
  test.each([
    ['waits in close()', 'worker', ['began', 'ended']],
    ['never holds up althing.close()', 'althing', ['began']],
  ] as const)('%s', (_, closed, expected) =>
    simulate(async ({ world }) => {
      const althing = await open('memory:', { world })
      const seen: string[] = []
      const worker = await start(althing, async () => {
        seen.push('began')
        await sleep(world, 8_000)
        seen.push('ended')
      })
      await eventually(world, () => expect(seen).toEqual(['began']))
      await { worker, althing }[closed].close()
      expect(seen).toEqual(expected)
    }),
  )
})

describe('a mistyped name', () => {
  test.each([
    ['mial', 'mail'],
    ['Mail', 'mail'],
    ['order', 'orders'],
    ['billing', undefined],
    ['', undefined],
  ])('%j is nearest to %s', (given, nearest) => {
    expect(nearestName(given, ['mails', 'mail', 'orders'])).toBe(nearest)
  })

  test.each([
    ['topics remove odrers', 'fails'],
    ['topics remove-group orders odrers', 'fails'],
    ['streams remove odrers', 'fails'],
    ['caches clear odrers', 'fails'],
    ['bus unbind odrers mail', 'fails'],
    ['topics reset-offsets orders odrers start', 'warns'],
  ])('althing %s %s', async (command, outcome) => {
    const url = `file:${scratchFolder('names')}`
    const althing = await open(url)
    const orders = althing.topics.open('orders')
    await orders.resetOffsets('orders', { to: 'start' })
    await althing.caches.open('orders').set('a', 1)
    await althing.bus.exchange('orders', { kind: 'fanout' }).bind('mail')
    await althing.streams.run('orders', (flow) => flow.from(orders).to(althing.topics.open('copy')))
    await althing.close()
    const { err, code } = await runCommand([...command.split(' '), '--url', url])
    expect(err).toContain('did you mean "orders"?')
    expect(code !== 0).toBe(outcome === 'fails')
  })
})
