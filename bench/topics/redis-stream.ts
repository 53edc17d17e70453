import { Redis } from 'ioredis'
import { readCount, type TopicDriver } from './topic-driver.ts'

type Entry = readonly [id: Buffer, fields: readonly [Buffer, Buffer]]

/** Pipelines for batches, and a connection of its own for the blocking read. */
export async function openRedisStream(url: string, name: string): Promise<TopicDriver> {
  const writer = new Redis(url, { enableAutoPipelining: true, protocol: 2 })
  const reader = new Redis(url, { protocol: 2 })
  await reader.xgroup('CREATE', name, 'bench', '0', 'MKSTREAM')
  return {
    publish: (message) => writer.xadd(name, '*', 'd', message as Buffer),
    publishMany(messages) {
      const pipeline = writer.pipeline()
      for (const message of messages) pipeline.xadd(name, '*', 'd', message as Buffer)
      return pipeline.exec()
    },
    async consume(count, handle) {
      const from = ['GROUP', 'bench', 'one', 'COUNT', readCount, 'BLOCK', 0, 'STREAMS', name, '>']
      for (let left = count; left > 0;) {
        const [[, entries]] = (await reader.callBuffer('XREADGROUP', from)) as [[Buffer, readonly Entry[]]]
        for (const [, [, message]] of entries) handle(message)
        await reader.xack(name, 'bench', ...entries.map(([id]) => id))
        left -= entries.length
      }
    },
    async close() {
      await writer.del(name)
      await Promise.all([writer.quit(), reader.quit()])
    },
  }
}
