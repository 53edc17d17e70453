import { AckPolicy, jetstream, jetstreamManager, StorageType } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { readCount, type TopicDriver } from './topic-driver.ts'

/** A stream in files, and a pull consumer whose one acknowledgement covers all messages before it. */
export async function openNatsStream(url: string, name: string, replicas: number): Promise<TopicDriver> {
  const connection = await connect({ servers: url })
  const manager = await jetstreamManager(connection, { timeout: 30_000 })
  const client = jetstream(connection, { timeout: 30_000 })
  await manager.streams.add({ name, subjects: [name], num_replicas: replicas, storage: StorageType.File })
  await manager.consumers.add(name, { durable_name: 'bench', ack_policy: AckPolicy.All, max_ack_pending: -1 })
  const consumer = await client.consumers.get(name, 'bench')
  return {
    publish: (message) => client.publish(name, message),
    publishMany: (messages) => Promise.all(messages.map((message) => client.publish(name, message))),
    async consume(count, handle) {
      let left = count
      for await (const message of await consumer.consume({ max_messages: readCount })) {
        handle(message.data)
        left -= 1
        if (left % readCount === 0) await message.ackAck({ timeout: 30_000 })
        if (left === 0) return
      }
    },
    async close() {
      await manager.streams.delete(name)
      await connection.close()
    },
  }
}
