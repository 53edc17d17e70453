import { Queue, Worker } from 'bullmq'
import type { JobData, QueueDriver, QueueTarget } from './queue-driver.ts'

/** BullMQ as its documentation sets it up. */
export async function openBullmqQueue({ url, name }: QueueTarget): Promise<QueueDriver> {
  const { hostname, port } = new URL(url)
  const connection = { host: hostname, port: Number(port) }
  const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } })
  await queue.waitUntilReady()
  return {
    add: (data) => queue.add('job', data),
    addMany: (all) => queue.addBulk(all.map((data) => ({ name: 'job', data }))),
    work: async (handler, concurrency) => {
      const worker = new Worker<JobData>(name, async ({ data }) => handler(data), { connection, concurrency })
      await worker.waitUntilReady()
      return worker
    },
    close: () => queue.close(),
  }
}
