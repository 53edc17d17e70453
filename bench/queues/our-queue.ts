import { open } from 'althing'
import type { JobData, QueueDriver, QueueTarget } from './queue-driver.ts'

export async function openOurQueue({ url, name, prefetch }: QueueTarget): Promise<QueueDriver> {
  const althing = await open(url, { timeout: '1m' })
  const queue = althing.queues.open<JobData>(name, { results: { max: 0 } })
  const { overview } = althing.queues
  return {
    add: (data) => queue.add(data),
    addMany: (all) => queue.addMany(all.map((data) => ({ data }))),
    work: async (handler, concurrency) => {
      const worker = queue.process(({ data }) => handler(data), { concurrency, prefetch })
      return { close: () => worker.drain() }
    },
    inspect: () => Promise.all([overview.list(), overview.jobs(name, { state: 'waiting', limit: 50 })]),
    close: () => althing.close(),
  }
}
