import { expect, test } from 'vitest'
import { z } from 'zod'
import type { Log } from '../../core/contracts/log.ts'
import { putJson } from '../../core/block/key-operations.ts'
import type { OperationContext, Operation } from '../../core/block/operation.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { GrowingCluster } from '../../cluster/node/growing-cluster.test-support.ts'
import { groupKeys, writerKeys } from './topic-keys.ts'
import { operations } from './topic-operations.ts'
import { TopicService } from './topic-service.ts'

type Name = keyof typeof operations
type Answer<Called extends Name> = Awaited<ReturnType<(typeof operations)[Called]['run']>>

/** Calls operations on the topic `orders` as a command does. */
function operatorAt({ store, world }: App) {
  const inputOf = (called: Name, given: object) =>
    z.object((operations[called] as Operation).input).parse({ name: 'orders', ...given })
  const ask = async <Called extends Name>(called: Called, given: object = {}): Promise<Answer<Called>> => {
    const operation = operations[called] as Operation
    const answer = await operation.run({ store, world } as OperationContext, inputOf(called, given), {})
    return operation.answer.parse(answer) as Answer<Called>
  }
  const shown = async (called: Name, given: object = {}) =>
    (operations[called] as Operation).show?.(
      await ask(called, given),
      inputOf(called, given),
      world.clock.wallMs(),
    )
  const values = async (given: object) => (await ask('messages', given)).messages.map(({ value }) => value)
  return { ask, shown, values }
}

const first = { topic: 'orders', partition: 0 }
const records = (count: number) => Array.from({ length: count }, () => ({ value: Buffer.from('0') }))

test('only create makes a topic, and only configure changes it', async () => {
  await simulate(async (app) => {
    const { ask, shown } = operatorAt(app)
    const { plan } = groupKeys('orders', 'of-another-log')
    await app.store.txn({ then: [putJson(plan, {})] })
    const given = { group: 'billing', to: 'start', before: 'end', data: '1' }
    for (const called of Object.keys(operations) as Name[])
      if (called !== 'list' && called !== 'create')
        await expect(ask(called, given), called).rejects.toMatchObject({ code: 'not-found' })
    expect((await app.store.range({ key: plan })).count).toBe(1)
    await expect(ask('create', { retentionTime: 'long' })).rejects.toThrow('retentionTime is "long"')
    expect(await ask('list')).toEqual([])
    const settings = { partitions: 2, retentionTime: '7d', retentionSize: '1MiB' }
    expect([await ask('create', settings), await ask('create', settings)]).toEqual([
      { isNew: true },
      { isNew: false },
    ])
    await expect(ask('create', { partitions: 2 })).rejects.toMatchObject({ code: 'conflict' })
    expect(await shown('configure', { retentionSize: 'none', compaction: 'on' })).toBe(
      'orders: 2 partitions; keeps messages for 7d, the newest message of each key\n',
    )
    await ask('remove')
    expect(await ask('list')).toEqual([])
  })
})

test('messages are found from the end, a time and an offset, across gaps', async () => {
  await simulate(async (app) => {
    const { ask, values } = operatorAt(app)
    await ask('create', { partitions: 2 })
    for (let n = 1; n <= 6; n++) {
      await sleep(app.world, 60_000)
      await ask('publish', { data: `${n}`, partition: n % 2 })
    }
    const log = (await app.store.openLog?.()) as Log
    await log.append(first, {
      records: records(5_000),
      producer: { id: 'p', epoch: 0, sequence: 0 },
      transaction: 1,
    })
    await log.endTransaction?.(first, { producer: 'p', transaction: 1, outcome: 'abort' })
    expect(await values({ limit: 3 })).toEqual(['4', '5', '6'])
    expect(await values({ limit: 2, partition: 0 })).toEqual(['4', '6'])
    expect(await values({ from: '150s', limit: 2 })).toEqual(['4', '5'])
    expect(await ask('messages', { from: '1', partition: 1, limit: 1 })).toMatchObject({
      messages: [{ value: '3' }],
      next: 2,
    })
    await expect(values({ from: '1' })).rejects.toThrow('must be given with an offset')
    await expect(values({ from: '2026-01-31 12:00' })).rejects.toThrow('must be start, end, an offset')
    expect((await ask('trim', { before: '150s', dryRun: true })).partitions.map(({ to }) => to)).toEqual([
      1, 2,
    ])
    expect(await values({ from: 'start', limit: 1 })).toEqual(['1'])
    await ask('trim', { before: '150s' })
    expect(await values({ from: 'start' })).toEqual(['4', '5', '6'])
  })
})

test('any value is shown, within bounds, and cannot act on a terminal', async () => {
  await simulate(async (app) => {
    const { ask, shown } = operatorAt(app)
    await ask('create')
    await expect(ask('publish', { data: '{' })).rejects.toThrow('must be JSON')
    await ask('publish', { data: '12345678901234567890', header: ['a=b=c'] })
    await ask('publish', { data: '/wA=', encoding: 'base64' })
    await ask('publish', { data: '\u001b[2J\nhi', encoding: 'text', key: '\u202e' })
    await ask('publish', { data: '世'.repeat(100), encoding: 'text' })
    expect((await shown('messages', { bytes: 20 }))?.replace(/ +\d{4}-.*Z/g, '').split('\n')).toEqual([
      '0:0  headers {"a":"b=c"}  12345678901234567890',
      '0:1  (base64) /wA=',
      '0:2  key "\\u{202e}"  \\x1b[2J\\x0ahi',
      '0:3  世世世世世世 ...',
      'some messages are truncated: raise --bytes to see more',
      '',
    ])
    await expect(ask('messages', { limit: 1_000, bytes: 1_000_000 })).rejects.toThrow('at most 4194 for')
  })
})

test('a group is shown with its lag, and is reset only without members', async () => {
  await simulate(async (app) => {
    const { ask, shown } = operatorAt(app)
    await using topics = new TopicService({ ...app, program: 'shop' })
    const orders = topics.open('orders')
    await orders.publish(1)
    await sleep(app.world, 60_000)
    await orders.publishMany([{ data: 2 }, { data: 3 }])
    const consumer = orders.consume('a/b', { commit: 'manual' })
    const { value: message } = await consumer[Symbol.asyncIterator]().next()
    await consumer.commit(message)
    await sleep(app.world, 120_000)
    expect(await shown('show')).toMatch(/group a\/b: 1 member, lag 2\n.*\n +0 +1 +2 +2m +\S+ \(shop\)\n/)
    const reset = { group: 'a/b', to: 'end' }
    expect(await shown('resetOffsets', { ...reset, dryRun: true })).toMatch(/0 +1 +3 +skips 2\ndry run/)
    await expect(ask('resetOffsets', reset)).rejects.toMatchObject({ code: 'conflict' })
    await consumer.close()
    await ask('trim', { before: '2' })
    expect((await ask('show')).groups[0]?.partitions).toMatchObject([{ offset: 1, lag: 1, missed: 1 }])
    await expect(ask('resetOffsets', { ...reset, to: '4' })).rejects.toThrow('at most 3')
    await ask('resetOffsets', reset)
    expect(await ask('list')).toMatchObject([{ messages: 1, lag: 0, groups: [{ members: [] }] }])
    await ask('removeGroup', reset)
    expect((await ask('show')).groups).toEqual([])
  })
})

test('a partition that does not answer is named, and the others are shown', async () => {
  const cluster = new GrowingCluster(1)
  await cluster.client(async (world) => {
    const store = cluster.store(world)
    const { ask } = operatorAt({ store, world, accept: [] })
    await ask('create', { partitions: 2 })
    await ask('resetOffsets', { group: 'billing', to: 'start' })
    await ask('publish', { data: '1', partition: 1 })
    for (const { copies } of cluster.running) copies.get(2)?.close()
    const [topic] = await ask('list')
    expect(topic?.partitions).toMatchObject([{ problem: expect.any(String) }, { end: 1 }])
    expect(topic?.groups[0]?.partitions.map(({ lag }) => lag)).toEqual([undefined, 1])
  })
})

test('an open transaction is shown once it holds readers up, with its age', async () => {
  await simulate(async (app) => {
    const { ask, shown } = operatorAt(app)
    await ask('create')
    await ask('publish', { data: '1' })
    await sleep(app.world, 600_000)
    const log = (await app.store.openLog?.()) as Log
    await log.append(first, {
      records: records(2),
      producer: { id: 'p', epoch: 0, sequence: 0 },
      transaction: 1,
    })
    expect((await ask('show')).partitions[0]?.heldUp).toBeUndefined()
    await app.store.txn({ then: [putJson(writerKeys('p').alive, { program: 'shop' })] })
    await sleep(app.world, 90_000)
    expect(await shown('show')).toMatch(
      /readers wait at 1: a transaction of shop has been open for 1m ?(29|30|31)s/,
    )
  })
})

test("an event store's messages cannot be limited, compacted or trimmed, in code or by a command", () =>
  simulate(async (app) => {
    const { ask } = operatorAt(app)
    const topics = new TopicService(app)
    const events = topics.events('orders', { types: { paid: {} } })
    await events.append('ann', [{ type: 'paid', data: 1 }], { expectedVersion: 0 })
    const topic = topics.open('orders')
    for (const call of [
      () => topic.configure({ retention: '1d' }),
      () => topic.configure({ retention: { size: '1KiB' } }),
      () => topic.configure({ compact: true }),
      () => topic.trim('end'),
      () => topics.open('orders', { retention: '1d' }).describe(),
      () => ask('configure', { retentionTime: '1d' }),
      () => ask('configure', { compaction: 'on' }),
      () => ask('trim', { before: 'end' }),
      () => ask('trim', { before: 'end', dryRun: true }),
    ])
      await expect(call()).rejects.toThrow('an event store needs all its messages')
    await topic.configure({ retention: {}, compact: false })
    expect(await events.load('ann', { initial: () => 0, apply: (sum) => sum + 1 })).toEqual({
      state: 1,
      version: 1,
    })
  }))

test("a stream job's own topic can be read, but not changed", () =>
  simulate(async (app) => {
    const { ask } = operatorAt(app)
    const name = 'stream.totals.0123456789ab.spent.0'
    const log = (await app.store.openLog?.()) as Log
    await log.create({ name, partitions: 1 })
    await log.append({ topic: name, partition: 0 }, { records: records(1) })
    const topics = new TopicService(app)
    const topic = topics.open(name)
    for (const call of [
      () => topic.trim('end'),
      () => topic.remove(),
      () => topic.configure({ retention: '1s' }),
      () => topic.publish(1),
      () => topics.transaction((tx) => tx.publish(topic, 1)),
      () => ask('trim', { name, before: 'end' }),
      () => ask('remove', { name }),
      () => ask('configure', { name, compaction: 'on' }),
      () => ask('publish', { name, data: '1' }),
    ])
      await expect(call()).rejects.toThrow("the stream job 'totals' keeps its state there")
    expect((await ask('messages', { name })).messages).toHaveLength(1)
  }))
