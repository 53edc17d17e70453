import { Admin, Consumer, Producer } from '@platformatic/kafka'
import { readCount, type TopicDriver } from './topic-driver.ts'

/** `@platformatic/kafka` by itself. It waits for all replicas as we do, but is not idempotent, so its requests overlap. */
export async function openKafkaClient(url: string, topic: string): Promise<TopicDriver> {
  const options = { clientId: 'bench', bootstrapBrokers: [new URL(url).host], retries: 50, retryDelay: 100 }
  const admin = new Admin(options)
  await admin.createTopics({ topics: [topic], partitions: 1, replicas: 1 })
  const producer = new Producer({ ...options, acks: -1 })
  const consumer = new Consumer({ ...options, groupId: topic, maxWaitTime: 500, maxBytes: 1024 * 1024 })
  // Joining takes a while, and is not measured.
  consumer.topics.track(topic)
  await consumer.joinGroup({})
  const publishMany: TopicDriver['publishMany'] = (values) =>
    producer.send({ messages: values.map((value) => ({ topic, value: value as Buffer })) })
  return {
    publish: (message) => publishMany([message]),
    publishMany,
    async consume(count, handle) {
      const stream = await consumer.consume({
        topics: [topic],
        autocommit: false,
        mode: 'committed',
        fallbackMode: 'earliest',
      })
      let left = count
      for await (const message of stream) {
        handle(message.value)
        if (--left % readCount === 0) await message.commit()
        if (left === 0) return
      }
    },
    async close() {
      await Promise.all([producer.close(), consumer.close(true)])
      await admin.deleteTopics({ topics: [topic] })
      await admin.close()
    },
  }
}
