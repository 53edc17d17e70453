// Situations from public bug reports of Kafka and NATS clients.
import { expect, test } from 'vitest'
import { eventually, failureOf, sleep } from '../../core/block/test-bed.test-support.ts'
import { collect, fill, numbers, sorted, take, withTopics } from './topic-bed.test-support.ts'

// kafkajs#447, kafkajs#624
test('a handler that takes far longer than the lease keeps its partition', () =>
  withTopics(async (topics, { world }) => {
    const orders = topics.open<number>('orders')
    await fill(orders, 0, 1)
    const slow = orders.consume('billing', { ttl: '3s' })
    await slow.ready
    const other = collect(orders.consume('billing'))
    for await (const message of slow) {
      await sleep(world, 120_000)
      await slow.commit(message)
      break
    }
    expect(other).toEqual([])
  }))

// kafkajs#387
test('a member that prepares for long before its first message stays in the group', () =>
  withTopics(async (topics, { world }) => {
    const orders = topics.open<number>('orders')
    const consumer = orders.consume('billing', { ttl: '3s' })
    await consumer.ready
    const before = await orders.groups()
    await sleep(world, 60_000)
    expect(await orders.groups()).toEqual(before)
  }))

// librdkafka#1802
test('a partition that comes back goes on where the other member left it', () =>
  withTopics(async (topics, { world }) => {
    const orders = topics.open<number>('orders', { partitions: 2 })
    const first = collect(orders.consume('billing'))
    await fill(orders, 0, 4, 2)
    await eventually(world, () => expect(first).toHaveLength(4))
    const other = orders.consume('billing')
    const second = collect(other)
    await other.ready
    await fill(orders, 4, 8, 2)
    await eventually(world, () => expect(second).toHaveLength(2))
    await other.drain()
    await fill(orders, 8, 12, 2)
    await eventually(world, () => expect(sorted([...first, ...second])).toEqual(numbers(0, 12)))
  }))

// nats.node#590, nats.rs#557
test('consumers and readers go on after the server was away for long', () =>
  withTopics(async (topics, { world }, bed) => {
    const orders = topics.open<number>('orders')
    const loops = [collect(orders.consume('billing')), collect(orders.read())]
    await fill(orders, 0, 2)
    await eventually(world, async () => expect((await orders.lag('billing')).total).toBe(0))
    bed.process('node').crash()
    await sleep(world, 120_000)
    bed.process('node').start()
    await eventually(world, async () => void (await orders.describe()))
    await fill(orders, 2, 4)
    await eventually(world, () => expect(loops.map(sorted)).toEqual([numbers(0, 4), numbers(0, 4)]), 60_000)
  }))

// centrifugo#1166, nats-server#6722
test('a consumer whose topic is deleted says so, and does not make it again', () =>
  withTopics(async (topics) => {
    const orders = topics.open('orders')
    const consumer = orders.consume('billing')
    await consumer.ready
    const failure = failureOf(take(consumer, 1))
    await orders.remove()
    expect(await failure).toMatchObject({ code: 'not-found' })
    expect(await topics.list()).toEqual([])
  }))

// nats.node#574, nats.go#1883
test('closing the service ends the loops that wait', () =>
  withTopics(async (topics, { world }) => {
    const orders = topics.open('orders')
    const loops = Promise.all([take(orders.consume('billing'), 1), take(orders.read(), 1)])
    await sleep(world, 1_000)
    await topics.close()
    expect(await loops).toEqual([[], []])
  }))
