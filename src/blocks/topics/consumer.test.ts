import { channel } from 'node:diagnostics_channel'
import { describe, expect, onTestFinished, test } from 'vitest'
import { covering } from '../../../test/levels/level.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { TxnRequest } from '../../core/contracts/store.ts'
import type { TracedOperation } from '../../core/contracts/tracing.ts'
import { eventually, failureOf, overriding, sleep } from '../../core/block/test-bed.test-support.ts'
import { collect, fill, never, numbers, sorted, take, warned, withTopics } from './topic-bed.test-support.ts'
import { TopicService } from './topic-service.ts'
import type { GroupMessage } from './topic-types.ts'

describe('commits', () => {
  test('only finished messages are committed; after break or a throw the last comes again', () =>
    withTopics(async (topics, { world }) => {
      const orders = topics.open<number>('orders')
      await fill(orders, 0, 9)
      expect(await take(orders.consume('billing'), 3)).toEqual([0, 1, 2])
      const failing = async () => {
        for await (const { data } of orders.consume('billing')) {
          await sleep(world, 2_000)
          if (data === 4) throw new Error('no ink')
        }
      }
      await expect(failing()).rejects.toThrow('no ink')
      expect(await orders.groups()).toMatchObject([{ name: 'billing', members: [], lag: { total: 5 } }])
      expect(await take(orders.consume('billing'), 1)).toEqual([4])
      expect(await take(orders.consume('shipping'), 1)).toEqual([0])
    }))

  test('by hand, nothing else is committed, and never backwards', () =>
    withTopics(async (topics, { world }) => {
      const orders = topics.open<number>('orders')
      await fill(orders, 0, 7)
      const consumer = orders.consume('billing', { commit: 'manual', batchSize: 3 })
      const batches = collect(consumer.batches())
      await sleep(world, 5_000)
      expect(batches.map(({ messages }) => sorted(messages))).toEqual([[0, 1, 2], [3, 4, 5], [6]])
      expect((await orders.lag('billing')).total).toBe(7)
      for (const batch of batches.slice(0, 2).reverse()) await consumer.commit(batch)
      await consumer.close()
      expect((await orders.lag('billing')).partitions).toMatchObject([{ committed: 6, lag: 1 }])
      await expect(consumer.commit({ offset: 1 } as never)).rejects.toMatchObject({
        code: 'invalid-argument',
      })
    }))

  test('a commit that arrives late does not move the group back', () =>
    withTopics(async (_, app) => {
      let late: TxnRequest | undefined
      const txn: typeof app.store.txn = (request, call) => {
        const isCommit =
          request.compare?.[0]?.key.includes('/owners/') && request.then?.[0]?.key.includes('/offsets/')
        if (late !== undefined || isCommit !== true) return app.store.txn(request, call)
        late = request
        return Promise.reject(new AlthingError('timeout', 'no answer', { outcome: 'unknown' }))
      }
      const orders = new TopicService({ ...app, store: overriding(app.store, { txn }) }).open<number>(
        'orders',
      )
      await fill(orders, 0, 5)
      const consumer = orders.consume('billing', { commit: 'manual' })
      for await (const message of consumer) {
        await failureOf(consumer.commit(message))
        if (message.data < 4) continue
        await app.store.txn(late as TxnRequest)
        expect((await orders.lag('billing')).total).toBe(0)
        break
      }
    }))

  test('drain and the signal let the message at work finish', () =>
    withTopics(async (topics, { world }) => {
      const orders = topics.open<number>('orders')
      await fill(orders, 0, 5)
      const stop = new AbortController()
      for await (const { lost } of orders.consume('billing', { signal: stop.signal })) {
        stop.abort()
        await sleep(world, 20_000)
        expect(lost.aborted).toBe(false)
      }
      const consumer = orders.consume('billing')
      const seen = collect(consumer, () => sleep(world, 20_000))
      await sleep(world, 5_000)
      await consumer.drain()
      expect(sorted(seen)).toEqual([1])
      expect((await orders.lag('billing')).total).toBe(3)
    }))

  test('a group that begins at the end misses nothing from then on, in 100 partitions', () =>
    withTopics(async (topics, { world }) => {
      const orders = topics.open<number>('orders', { partitions: 100 })
      await fill(orders, 0, 100, 100)
      const first = orders.consume('billing', { from: 'end' })
      await first.ready
      await first.close()
      await fill(orders, 100, 200, 100)
      const seen = collect(orders.consume('billing', { from: 'end' }))
      await eventually(world, async () => expect((await orders.lag('billing')).total).toBe(0))
      expect(sorted(seen)).toEqual(numbers(100, 200))
    }))
})

describe('members', () => {
  test.each(covering(['cooperative', 'range', 'round-robin'] as const, (each) => each !== 'round-robin'))(
    '%s: while members come and go, each message is handled once and in order',
    (assignment) =>
      withTopics(async (topics, { world }) => {
        const orders = topics.open<number>('orders', { partitions: 6 })
        await fill(orders, 0, 600, 6)
        const handled: GroupMessage<number>[] = []
        const busy = new Set<number>()
        const join = () => {
          const consumer = orders.consume('billing', { assignment })
          collect(consumer, async (message) => {
            expect(busy.has(message.partition)).toBe(false)
            busy.add(message.partition)
            await sleep(world, 50)
            busy.delete(message.partition)
            handled.push(message)
          })
          return consumer
        }
        const members = [join()]
        for (const _ of numbers(0, 3)) await sleep(world, 1_020).then(() => members.push(join()))
        await members[0]?.drain()
        await eventually(world, async () => expect((await orders.lag('billing')).total).toBe(0))
        for (const partition of numbers(0, 6))
          expect(handled.filter((each) => each.partition === partition).map(({ offset }) => offset)).toEqual(
            numbers(0, 100),
          )
        expect(handled.filter(({ lost }) => lost.aborted)).toEqual([])
        const [group] = await orders.groups()
        expect(group?.members.map(({ partitions }) => partitions.length)).toEqual([2, 2, 2])
      }),
  )

  test("partitions that stay put keep their owner key, and the oldest member's strategy counts", () =>
    withTopics(async (topics, { store }) => {
      const orders = topics.open('orders', { partitions: 4 })
      const tokenOf = async (partition: number) =>
        (await store.range({ key: `/althing/topics/orders/groups/billing/owners/${partition}` })).kvs[0]
          ?.createRevision
      const first = orders.consume('billing', { assignment: 'round-robin' })
      await first.ready
      const before = [await tokenOf(0), await tokenOf(2)]
      const second = orders.consume('billing', { assignment: 'range' })
      await second.ready
      expect(second.partitions).toEqual([1, 3])
      expect([await tokenOf(0), await tokenOf(2)]).toEqual(before)
      expect(before).not.toContain(undefined)
    }))

  test('a stuck handler delays a hand-over for a bounded time; then lost fires and its commit is refused', () =>
    withTopics(async (topics, { world }) => {
      const orders = topics.open<number>('orders', { partitions: 2 })
      await orders.publish(1, { partition: 1 })
      const stuck = orders.consume('billing', { handOverTimeout: '20s' })
      const seen = collect(stuck, () => never)
      await eventually(world, () => expect(seen).toHaveLength(1))
      const message = seen[0] as GroupMessage<number>
      const taken = collect(orders.consume('billing'), () => expect(message.lost.aborted).toBe(true))
      await sleep(world, 15_000)
      expect([taken, message.lost.aborted]).toEqual([[], false])
      await eventually(world, () => expect(taken).toMatchObject([{ data: 1 }]))
      await expect(stuck.commit(message)).rejects.toMatchObject({ code: 'stale-token' })
    }))

  test('the store refuses the commit of a former owner that has not noticed', () =>
    withTopics(async (topics, app) => {
      const deaf = overriding(app.store, {
        watch: (request) => app.store.watch({ ...request, key: '/a', end: '/a0' }),
      })
      const orders = topics.open<number>('orders')
      await fill(orders, 0, 1)
      const former = new TopicService({ ...app, store: deaf })
        .open('orders')
        .consume('billing', { commit: 'manual' })
      const seen = collect(former, () => never)
      await sleep(app.world, 5_000)
      const key = '/althing/topics/orders/groups/billing/owners/0'
      await app.store.txn({ then: [{ op: 'delete', key }] })
      await app.store.txn({ then: [{ op: 'put', key, value: Buffer.from('{"member":"other"}') }] })
      await expect(former.commit(seen[0] as GroupMessage<unknown>)).rejects.toMatchObject({
        code: 'stale-token',
      })
      await sleep(app.world, 5_000)
      expect(seen[0]?.lost.aborted).toBe(true)
      expect((await orders.lag('billing')).total).toBe(1)
    }))

  test('a member that is cut off loses its partitions before another gets them, and joins again', () =>
    withTopics(async (topics, { world }, bed) => {
      const orders = topics.open<number>('orders', { partitions: 2 })
      await fill(orders, 0, 2, 2)
      const release = Promise.withResolvers<void>()
      let cutOff: GroupMessage<number>[] = []
      bed.spawn('other', async (app) => {
        cutOff = collect(
          new TopicService(app).open<number>('orders').consume('billing'),
          () => release.promise,
        )
      })
      await eventually(world, () => expect(cutOff).toHaveLength(1))
      const heal = bed.isolate('other')
      const seen = collect(orders.consume('billing'), () => expect(cutOff[0]?.lost.aborted).toBe(true))
      await eventually(world, () => expect(sorted(seen)).toEqual([0, 1]))
      heal()
      release.resolve()
      await sleep(world, 20_000)
      await fill(orders, 2, 4, 2)
      await eventually(world, () => expect([seen.length, cutOff.length]).toEqual([3, 2]))
    }))
})

describe('positions', () => {
  test('seek goes back and forth, before the loop and in it', () =>
    withTopics(async (topics) => {
      const orders = topics.open<number>('orders')
      await fill(orders, 0, 9)
      const consumer = orders.consume('billing')
      await consumer.seek({ partition: 0, offset: 6 })
      expect((await orders.lag('billing')).total).toBe(3)
      await expect(consumer.seek({ partition: 1, offset: 0 })).rejects.toMatchObject({ code: 'conflict' })
      await expect(consumer.seek({ partition: 0, offset: 10 })).rejects.toMatchObject({
        code: 'invalid-argument',
      })
      const seen: number[] = []
      for await (const message of consumer) {
        if (seen.push(message.data) === 4) break
        if (message.data !== 7) continue
        await consumer.seek({ time: 0 })
        await expect(consumer.commit(message)).rejects.toMatchObject({ code: 'stale-token' })
      }
      expect(seen).toEqual([6, 7, 0, 1])
    }))

  test('offsets are reset, and a group removed, only while it has no members', () =>
    withTopics(async (topics) => {
      const orders = topics.open<number>('orders')
      await fill(orders, 0, 5)
      const consumer = orders.consume('a/b')
      await consumer.ready
      expect(await orders.resetOffsets('a/b', { to: 'end', dryRun: true })).toEqual([
        { partition: 0, from: 0, to: 5 },
      ])
      await expect(orders.resetOffsets('a/b', { to: 'end' })).rejects.toMatchObject({ code: 'conflict' })
      await expect(orders.removeGroup('a/b')).rejects.toMatchObject({ code: 'conflict' })
      await consumer.close()
      expect(await orders.groups()).toMatchObject([{ name: 'a/b', lag: { total: 5 } }])
      await orders.resetOffsets('a/b', { to: { offsets: { 0: 3 } } })
      expect(await take(orders.consume('a/b'), 1)).toEqual([3])
      await orders.removeGroup('a/b')
      await expect(orders.removeGroup('a/b')).rejects.toMatchObject({ code: 'not-found' })
    }))

  test('a group before the start, or past the end, goes on at the start with a warning', () =>
    withTopics(async (_, quiet) => {
      const [app, warnings] = warned(quiet)
      const orders = new TopicService(app).open<number>('orders')
      await fill(orders, 0, 9)
      await orders.resetOffsets('billing', { to: 'start' })
      await orders.trim({ offsets: { 0: 4 } })
      expect(await take(orders.consume('billing'), 3)).toEqual([4, 5, 6])
      await (await app.store.openLog?.())?.remove('orders')
      await orders.describe()
      await fill(orders, 20, 22)
      expect(await take(orders.consume('billing'), 2)).toEqual([20, 21])
      expect(warnings).toEqual([
        expect.stringContaining('deleted before'),
        expect.stringContaining('past the end'),
      ])
    }))

  test('an unreadable message ends the consumer at its offset; skipped, it leaves no lag', () =>
    withTopics(async (topics, { world }) => {
      await fill(topics.open('orders'), 0, 3)
      const decode = (bytes: Uint8Array) => (bytes[0] === 0x32 ? JSON.parse('{') : 0)
      const orders = topics.open('orders', { codec: { encode: () => new Uint8Array(), decode } })
      await expect(take(orders.consume('billing'), 9)).rejects.toMatchObject({
        code: 'corrupt',
        details: { offset: 2 },
      })
      expect(await orders.groups()).toMatchObject([{ members: [], lag: { total: 1 } }])
      collect(orders.consume('billing', { unreadable: 'skip', commit: 'manual' }))
      await eventually(world, async () => expect((await orders.lag('billing')).total).toBe(0))
    }))
})

test('a message carries its trace only while somebody traces', () =>
  withTopics(async (topics) => {
    const orders = topics.open<number>('orders')
    await orders.publish(1)
    const context = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16), flags: 1 }
    const handled = new Set<TracedOperation>()
    const listener = (message: unknown) => {
      const operation = message as TracedOperation
      if (operation.kind === 'producer') operation.context = context
      if (operation.kind === 'consumer') handled.add(operation)
    }
    channel('althing.operations').subscribe(listener)
    onTestFinished(() => channel('althing.operations').unsubscribe(listener))
    await orders.publish(2)
    await take(orders.consume('billing'), 2)
    expect([...handled]).toMatchObject([
      { name: 'process orders', remote: undefined, outcome: 'succeeded' },
      { remote: { traceId: context.traceId }, outcome: 'failed' },
    ])
  }))
