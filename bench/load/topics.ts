import { openNatsStream } from '../topics/nats-stream.ts'
import { openOurTopic } from '../topics/our-topic.ts'
import { openRedisStream } from '../topics/redis-stream.ts'
import type { TopicDriver, TopicTarget } from '../topics/topic-driver.ts'
import { LatencyHistogram } from './latency-histogram.ts'
import type { TopicsReport, TopicsRequest } from './load.ts'

const message = Buffer.alloc(256, 'x')
const batch = Array.from({ length: 100 }, () => message)
const batchesInFlight = 4
const singlesInFlight = 256
const pings = 600
const warmUpPings = 200
const warmUpMs = 500

/** Batches, then single messages, then a group that reads all of them, then one message at a time from end to end. */
export async function runTopics({ target, measuredMs }: TopicsRequest): Promise<TopicsReport> {
  const driver = await openDriver(target, `bench${process.pid}`)
  let published = 0
  const rateOf = async (inFlight: number, each: number, publish: () => Promise<unknown>): Promise<number> => {
    const run = async (forMs: number): Promise<number> => {
      const before = published
      const beganMs = performance.now()
      const loop = async (): Promise<void> => {
        for (; performance.now() - beganMs < forMs; published += each) await publish()
      }
      await Promise.all(Array.from({ length: inFlight }, loop))
      return ((published - before) * 1_000) / (performance.now() - beganMs)
    }
    await run(warmUpMs)
    return await run(measuredMs)
  }
  await driver.publish(message)
  published++
  const batches = await rateOf(batchesInFlight, batch.length, () => driver.publishMany(batch))
  const singles = await rateOf(singlesInFlight, 1, () => driver.publish(message))
  const report = {
    batches,
    singles,
    consumed: await consumed(driver, published),
    ...(await endToEnd(driver)),
  }
  await driver.close()
  return report
}

function openDriver({ kind, url, replicas = 1 }: TopicTarget, name: string): Promise<TopicDriver> {
  if (kind === 'althing') return openOurTopic(url, name)
  if (kind === 'postgres')
    return import('../topics/postgres-table.ts').then(({ openPostgresTable }) => openPostgresTable(url, name))
  if (kind === 'kafka')
    return import('../topics/kafka-client.ts').then(({ openKafkaClient }) => openKafkaClient(url, name))
  return kind === 'redis' ? openRedisStream(url, name) : openNatsStream(url, name, replicas)
}

async function consumed(driver: TopicDriver, count: number): Promise<number> {
  let bytes = 0
  const beganMs = performance.now()
  await driver.consume(count, ({ byteLength }) => (bytes += byteLength))
  if (bytes !== count * message.length)
    throw new Error(`${count} messages were published, ${bytes} bytes consumed`)
  return (count * 1_000) / (performance.now() - beganMs)
}

async function endToEnd(driver: TopicDriver): Promise<Pick<TopicsReport, 'p50Ms' | 'p99Ms'>> {
  const histogram = new LatencyHistogram()
  let arrived = Promise.withResolvers<number>()
  const consuming = driver.consume(warmUpPings + pings, () => arrived.resolve(performance.now()))
  for (let ping = -warmUpPings; ping < pings; ping++) {
    arrived = Promise.withResolvers()
    const sentMs = performance.now()
    const [arrivedMs] = await Promise.all([arrived.promise, driver.publish(message)])
    if (ping >= 0) histogram.record(arrivedMs - sentMs)
    // The consumer has committed, and waits again.
    await new Promise((resolve) => setTimeout(resolve, 4))
  }
  await consuming
  return { p50Ms: histogram.percentileMs(50), p99Ms: histogram.percentileMs(99) }
}
