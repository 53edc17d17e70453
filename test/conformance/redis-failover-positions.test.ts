import { open } from 'althing'
import { expect, test } from 'vitest'
import { redisPart } from '../engines/restore/incidents.ts'
import { RedisServer, redisUnavailable } from '../engines/servers/redis-server.ts'

test.skipIf(redisUnavailable() !== undefined)(
  'a reader skips nothing after a failover that fails no call',
  async ({ onTestFinished }) => {
    const redis = await redisPart(onTestFinished)
    await using althing = await open('memory:', { log: redis.url, timeout: '1m' })
    const orders = althing.topics.open<string>('orders')
    const reader = orders.read()[Symbol.asyncIterator]()
    await orders.publish('kept')
    const failOver = await redis.prepare('failover')
    await orders.publish('lost')
    for (const data of ['kept', 'lost']) expect((await reader.next()).value).toMatchObject({ data })
    await failOver()
    await using producer = await open('memory:', { log: redis.url, timeout: '1m' })
    await producer.topics.open('orders').publishMany([{ data: 'first' }, { data: 'second' }])
    await expect(reader.next()).rejects.toMatchObject({ code: 'future-revision' })
  },
)

test.skipIf(redisUnavailable() !== undefined)(
  'a group repeats the messages whose commits its store has lost',
  async ({ onTestFinished }) => {
    const [store, log] = await Promise.all([redisPart(onTestFinished), RedisServer.start()])
    onTestFinished(() => log.stop())
    await using althing = await open(store.url, { log: log.url, timeout: '1m' })
    const orders = althing.topics.open<string>('orders')
    await orders.publishMany(['kept', 'lost', 'next'].map((data) => ({ data })))
    const consumer = orders.consume('billing', { commit: 'manual', ttl: '5m' })
    const messages = consumer[Symbol.asyncIterator]()
    const commitNext = async () => consumer.commit((await messages.next()).value)
    await commitNext()
    const failOver = await store.prepare('failover')
    await commitNext()
    const { value: next } = await messages.next()
    await failOver()
    await expect(consumer.commit(next)).rejects.toMatchObject({ code: 'stale-token' })
    expect((await messages.next()).value).toMatchObject({ data: 'lost' })
  },
)
