import { bytesCodec, open } from 'althing'
import { temporaryFolder } from '../../test/engines/servers/server-process.ts'
import { readCount, type TopicDriver } from './topic-driver.ts'

export async function openOurTopic(url: string, name: string): Promise<TopicDriver> {
  const log = url.startsWith('kafka:') ? url : undefined
  const folder = url === 'file:' || log !== undefined ? temporaryFolder('topic') : undefined
  const althing = await open(folder === undefined ? url : `file:${folder.path}`, { log, timeout: '60s' })
  const topic = althing.topics.open(name, { partitions: 1, codec: bytesCodec })
  return {
    publish: (message) => topic.publish(message),
    publishMany: (messages) => topic.publishMany(messages.map((data) => ({ data }))),
    async consume(count, handle) {
      await using consumer = topic.consume('bench', { commit: 'manual', from: 'start', batchSize: readCount })
      let left = count
      for await (const batch of consumer.batches()) {
        for (const { data } of batch.messages) handle(data)
        await consumer.commit(batch)
        left -= batch.messages.length
        if (left <= 0) return
      }
    },
    async close() {
      await topic.remove()
      await althing.close()
      folder?.remove()
    },
  }
}
