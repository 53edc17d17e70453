import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { AppendRequest } from '../../core/contracts/log.ts'
import { eventually, failureOf, overriding, sleep } from '../../core/block/test-bed.test-support.ts'
import { bytesCodec, textCodec } from '../../core/store/codecs.ts'
import {
  collect,
  dataOf,
  fill,
  never,
  numbers,
  serviceWith,
  take,
  warned,
  withTopics,
} from './topic-bed.test-support.ts'
import { TopicService } from './topic-service.ts'

const invalid = (field: string) => ({ code: 'invalid-argument', outcome: 'none', details: { field } })

describe('publishing', () => {
  test('a message comes back with its key, headers and place', () =>
    withTopics(async (topics) => {
      const orders = topics.open('orders', { partitions: 100 })
      const published = await orders.publish({ total: 7 }, { key: '1', headers: { from: 'Ärger' } })
      expect(published).toEqual({ partition: 59, offset: 0 })
      const { value } = await orders.read()[Symbol.asyncIterator]().next()
      const message = { data: { total: 7 }, key: '1', headers: { from: 'Ärger' }, topic: 'orders' }
      expect(value).toEqual({ ...message, ...published, timeMs: expect.any(Number) })
    }))

  test('calls that come together share appends, within the bound of a batch', () =>
    withTopics(async (_, app) => {
      const appends: AppendRequest[] = []
      const topics = serviceWith(app, (log) => ({
        append: (to, request, call) => (appends.push(request), log.append(to, request, call)),
      }))
      const orders = topics.open<string>('orders')
      const published = await Promise.all(numbers(0, 300).map((n) => orders.publish(`${n}`.padEnd(4_000))))
      expect(published.map(({ offset }) => offset)).toEqual(numbers(0, 300))
      expect(appends.map(({ records }) => records.length)).toEqual([248, 52])
      expect((await dataOf(orders)).map(Number)).toEqual(numbers(0, 300))
    }))

  test('calls keep their order, also when the schema answers out of order', () =>
    withTopics(async (topics, { world }) => {
      const validate = (value: unknown) =>
        Number(value) % 2 === 0 ? sleep(world, 100 - Number(value)).then(() => ({ value })) : { value }
      const orders = topics.open('orders', {
        schema: { '~standard': { version: 1, vendor: 'test', validate } },
      })
      await orders.publish(-1)
      await Promise.all(numbers(0, 20).map((n) => orders.publish(n)))
      expect(await dataOf(orders)).toEqual(numbers(-1, 20))
    }))

  test('chooses partitions in turn, by a function, or one for each batch', () =>
    withTopics(async (topics) => {
      const spread = async (options: object) => {
        const published = await topics
          .open('orders', { partitions: 3, ...options })
          .publishMany(numbers(0, 6).map((data) => ({ data })))
        return published.map(({ partition }) => partition)
      }
      expect((await spread({ partitioner: 'round-robin' })).toSorted((a, b) => a - b)).toEqual([
        0, 0, 1, 1, 2, 2,
      ])
      const partitioner = ({ data }: { data: number }, count: number) => (data < 5 ? 0 : count - 1)
      expect(await spread({ partitioner })).toEqual([0, 0, 0, 0, 0, 2])
      const batches = [await spread({}), await spread({}), await spread({})].map((each) => [...new Set(each)])
      expect(batches.flat().toSorted((a, b) => a - b)).toEqual([0, 1, 2])
    }))

  test('one bad message refuses its call, and no other', () =>
    withTopics(async (topics) => {
      const orders = topics.open('orders', { schema: z.object({ total: z.number() }), compact: true })
      const good = { data: { total: 1 }, key: 'a' }
      const bad: [object, object][] = [
        [{ data: { total: '1' } }, invalid('total')],
        [{ key: undefined }, invalid('key')],
        [{ key: 7 }, invalid('key')],
        [{ key: '\ud800' }, invalid('key')],
        [{ partition: 1 }, invalid('partition')],
        [{ headers: { n: 1 } }, invalid('headers')],
        [{ headers: new Map() }, invalid('headers')],
        [{ value: 1 }, invalid('value')],
        [{ key: 'k'.repeat(1_000_000) }, { code: 'too-large' }],
      ]
      const calls = bad.map(([wrong]) => failureOf(orders.publishMany([good, { ...good, ...wrong }])))
      await orders.publishMany([good])
      expect(await Promise.all(calls)).toMatchObject(bad.map(([, error]) => error))
      expect(await dataOf(orders)).toEqual([good.data])
      await expect(topics.open('plain').publish(undefined)).rejects.toMatchObject(invalid('data'))
    }))

  test('a failed append fails the calls behind it, so none overtakes', () =>
    withTopics(async (_, app) => {
      let failures = 1
      const topics = serviceWith(app, (log) => ({
        append: async (...args) => {
          await sleep(app.world, 1_000)
          if (failures-- > 0) throw new AlthingError('timeout', 'no answer', { outcome: 'unknown' })
          return await log.append(...args)
        },
      }))
      const orders = topics.open('orders')
      await orders.describe()
      const first = failureOf(orders.publish(1))
      await sleep(app.world, 500)
      expect(await failureOf(orders.publish(2))).toMatchObject({ code: 'timeout', outcome: 'none' })
      expect(await first).toMatchObject({ code: 'timeout', outcome: 'unknown' })
      expect(await orders.publish(3)).toEqual({ partition: 0, offset: 0 })
    }))

  test('a call that is aborted or timed out before it is sent stores nothing', () =>
    withTopics(async (_, app) => {
      const topics = serviceWith(app, (log) => ({
        append: (...args) => sleep(app.world, 1_000).then(() => log.append(...args)),
      }))
      const orders = topics.open('orders')
      await orders.describe()
      const sent = failureOf(orders.publish(1, { timeout: 500 }))
      await sleep(app.world, 100)
      const stop = new AbortController()
      const waiting = [orders.publish(2, { signal: stop.signal }), orders.publish(3, { timeout: 10 })]
      stop.abort()
      expect(await Promise.all([sent, ...waiting.map(failureOf)])).toMatchObject([
        { code: 'timeout', outcome: 'unknown' },
        { code: 'aborted', outcome: 'none' },
        { code: 'timeout', outcome: 'none' },
      ])
      await orders.publish(4)
      expect(await dataOf(orders)).toEqual([1, 4])
    }))

  test('beyond its buffer it fails with overloaded', () =>
    withTopics(async (_, app) => {
      const blobs = serviceWith(app, () => ({ append: () => never })).open('blobs', { codec: bytesCodec })
      const data = new Uint8Array(900_000)
      for (let i = 0; i < 150; i++) void blobs.publish(data)
      await expect(blobs.publish(data)).rejects.toMatchObject({ code: 'overloaded', outcome: 'none' })
    }))

  test('closing sends what was published', () =>
    withTopics(async (topics, app) => {
      const published = numbers(0, 5).map((n) => topics.open('orders').publish(n))
      await topics.close()
      expect(await dataOf(new TopicService(app).open('orders'))).toEqual(numbers(0, 5))
      await Promise.all(published)
    }))

  test('a later producer of a name fences the earlier one', () =>
    withTopics(async (topics, app) => {
      const old = topics.open('orders', { producer: 'till' })
      await old.publish(1)
      await new TopicService(app).open('orders', { producer: 'till' }).publish(2)
      await expect(old.publish(3)).rejects.toMatchObject({ code: 'stale-token', outcome: 'none' })
      expect(await dataOf(old)).toEqual([1, 2])
    }))
})

describe('reading', () => {
  test('one page reads little, and a whole topic needs few reads', () =>
    withTopics(async (topics, app) => {
      for (let from = 0; from < 10_000; from += 100) await fill(topics.open('chat'), from, from + 100)
      const counts: number[] = []
      const counting = serviceWith(app, (log) => ({
        read: async (...call) => {
          const reply = await log.read(...call)
          counts.push(reply.records.length)
          return reply
        },
      }))
      const chat = counting.open<number>('chat')
      expect(await take(chat.read({ from: { offsets: { 0: 70 } }, until: 'end' }), 50)).toEqual(
        numbers(70, 120),
      )
      expect(counts[0]).toBeLessThan(5_000)
      counts.length = 0
      expect(await dataOf(chat)).toEqual(numbers(0, 10_000))
      expect(counts.length).toBeLessThan(8)
      expect(Math.max(...counts)).toBeGreaterThan(1.5 * (counts[0] as number))
    }))

  test('begins at the start, the end, a time or offsets', () =>
    withTopics(async (topics, { world }) => {
      const orders = topics.open<number>('orders', { partitions: 2 })
      await fill(orders, 0, 4, 2)
      await sleep(world, 60_000)
      const time = new Date(world.clock.wallMs() - 30_000)
      await fill(orders, 4, 8, 2)
      expect(await dataOf(orders, { partitions: [1] })).toEqual([1, 3, 5, 7])
      expect(await dataOf(orders, { partitions: [0], from: { time } })).toEqual([4, 6])
      expect((await dataOf(orders, { from: { offsets: { 0: 4, 1: 3 } } })).join()).toBe('7')
      expect(await dataOf(orders, { from: 'end' })).toEqual([])
      await expect(dataOf(orders, { from: { offsets: { 0: 5 } } })).rejects.toMatchObject(invalid('offset'))
      await expect(dataOf(orders, { partitions: [2] })).rejects.toMatchObject(invalid('partitions'))
      const seen = collect(orders.read({ from: 'end' }))
      await sleep(world, 60_000)
      await orders.publish(8)
      await eventually(world, () => expect(seen).toMatchObject([{ data: 8 }]))
    }))

  test('a slow loop holds two reads of a partition, and no more', () =>
    withTopics(async (_, app) => {
      let reads = 0
      const topics = serviceWith(app, (log) => ({ read: (...args) => (reads++, log.read(...args)) }))
      const blobs = topics.open('blobs', { codec: bytesCodec })
      await blobs.publishMany(numbers(0, 6).map(() => ({ data: new Uint8Array(900_000) })))
      collect(blobs.read(), () => never)
      await sleep(app.world, 60_000)
      // The message at work, and two ahead.
      expect(reads).toBeLessThanOrEqual(3)
      expect(reads).toBeGreaterThan(1)
    }))

  test('a signal ends the loop; one with an end says that it was cut short', () =>
    withTopics(async (topics, { world }) => {
      const orders = topics.open<number>('orders')
      await fill(orders, 0, 3)
      const stop = new AbortController()
      world.timers.after(10_000, () => stop.abort())
      expect(await take(orders.read({ signal: stop.signal }), 9)).toEqual([0, 1, 2])
      await expect(dataOf(orders, { signal: stop.signal })).rejects.toMatchObject({ code: 'aborted' })
    }))

  test('an unreadable message is named, after those before it, or skipped', () =>
    withTopics(async (topics) => {
      const texts = topics.open('orders', { codec: textCodec })
      await texts.publishMany(['1', '{', '"two"', '3'].map((data) => ({ data })))
      const orders = topics.open('orders', { schema: z.number() })
      expect(await take(orders.read(), 1)).toEqual([1])
      const named = (offset: number) => ({
        code: 'corrupt',
        details: { topic: 'orders', partition: 0, offset },
      })
      await expect(dataOf(orders)).rejects.toMatchObject(named(1))
      await expect(dataOf(orders, { from: { offsets: { 0: 2 } } })).rejects.toMatchObject(named(2))
      expect(await dataOf(orders, { unreadable: 'skip' })).toEqual([1, 3])
    }))

  test('a forgotten key is a message without data', () =>
    withTopics(async (topics) => {
      const prices = topics.open('prices', { compact: true, schema: z.number() })
      await prices.forget('figs')
      await prices.publish(undefined, { key: 'pears' })
      expect(await dataOf(prices)).toEqual([undefined, undefined])
    }))
})

describe('a topic', () => {
  test('keeps its settings until they are configured', () =>
    withTopics(async (topics, app) => {
      const orders = topics.open('orders', { partitions: 2, retention: { time: '1h', size: '1MiB' } })
      expect(await orders.describe()).toMatchObject({ retentionMs: 3_600_000, retentionBytes: 2 ** 20 })
      const [other, warnings] = warned(app)
      await new TopicService(other).open('orders', { retention: { time: '1s' } }).publish(1)
      expect(warnings).toEqual([expect.stringContaining('configure()')])
      await expect(topics.open('orders', { partitions: 3 }).publish(1)).rejects.toMatchObject({
        code: 'conflict',
      })
      await orders.configure({ compact: true })
      await expect(orders.publish(1)).rejects.toMatchObject(invalid('key'))
      await orders.configure({ retention: { time: '2h' } })
      expect(await topics.list()).toEqual([
        { name: 'orders', partitions: 2, retentionMs: 7_200_000, compact: true },
      ])
    }))

  test('is trimmed and removed, and not made where that is asked', () =>
    withTopics(async (topics) => {
      const orders = topics.open<number>('orders', { partitions: 2 })
      await fill(orders, 0, 6, 2)
      await expect(orders.trim({ offsets: { 0: 1, 1: 9 } })).rejects.toMatchObject(invalid('offset'))
      await orders.trim({ offsets: { 1: 2 } })
      expect((await orders.describe()).partitions).toMatchObject([
        { start: 0, end: 3 },
        { start: 2, end: 3 },
      ])
      await orders.resetOffsets('billing', { to: 'end' })
      await orders.remove()
      await expect(orders.remove()).rejects.toMatchObject({ code: 'not-found' })
      await expect(topics.open('orders', { create: false }).describe()).rejects.toMatchObject({
        code: 'not-found',
      })
      expect(await orders.publish(1)).toMatchObject({ offset: 0 })
      expect(await orders.groups()).toEqual([])
    }))

  test.each([
    ['partitions', { partitions: 101 }],
    ['retention.time', { retention: { time: 'a week' } }],
    ['days', { retention: { days: 7 } }],
    ['retention', { retention: true }],
    ['acks', { acks: 'all' }],
    ['partitioner', { partitioner: 'hash' }],
    ['schema', { schema: {} }],
    ['replicas', { replicas: 3 }],
  ])('refuses a bad %s', (field, options) =>
    withTopics(async (topics) => {
      await expect((async () => topics.open('orders', options as object))()).rejects.toMatchObject(
        invalid(field),
      )
    }),
  )

  test('names the option log where the engine has none', () =>
    withTopics(async (_, app) => {
      const topics = new TopicService({ ...app, store: overriding(app.store, { openLog: undefined }) })
      const missing = { code: 'missing-guarantee', message: expect.stringContaining('{ log:') }
      await expect(topics.open('orders').publish(1)).rejects.toMatchObject(missing)
      await expect(take(topics.open('orders').consume('billing'), 1)).rejects.toMatchObject(missing)
    }))
})

test('JSON that begins with a byte order mark is read', () =>
  withTopics(async (topics) => {
    await topics.open('orders', { codec: bytesCodec }).publish(Buffer.from('\uFEFF{"total":7}\r\n'))
    expect(await dataOf(topics.open('orders'))).toEqual([{ total: 7 }])
  }))
