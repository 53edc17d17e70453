import { open } from 'althing'
import { expect, test } from 'vitest'
import { redisPart } from '../engines/restore/incidents.ts'
import { redisUnavailable } from '../engines/servers/redis-server.ts'

test.skipIf(redisUnavailable() !== undefined)(
  'a reader skips nothing after a failover that fails no call',
  async ({ onTestFinished }) => {
    const redis = await redisPart(onTestFinished)
    await using althing = await open('memory:', { log: redis.url, timeout: '1m' })
    const orders = althing.topics.topic<string>('orders')
    const reader = orders.read()[Symbol.asyncIterator]()
    await orders.publish('kept')
    const failOver = await redis.prepare('failover')
    await orders.publish('lost')
    for (const data of ['kept', 'lost']) expect((await reader.next()).value).toMatchObject({ data })
    await failOver()
    await using producer = await open('memory:', { log: redis.url, timeout: '1m' })
    await producer.topics.topic('orders').publishMany([{ data: 'first' }, { data: 'second' }])
    await expect(reader.next()).rejects.toMatchObject({ code: 'future-revision' })
  },
)
