import { Logger, makeWorkerUtils, run } from 'graphile-worker'
import type { JobData, QueueDriver, QueueTarget } from './queue-driver.ts'

/** With a prefetch it uses a local queue, and stores the ends of jobs in batches. Each queue has its own schema. */
export async function openGraphileQueue({ url, name, prefetch }: QueueTarget): Promise<QueueDriver> {
  const shared = { connectionString: url, schema: `graphile_${name}`, logger: new Logger(() => () => {}) }
  const utils = await makeWorkerUtils(shared)
  const worker =
    prefetch === undefined
      ? {}
      : { maxPoolSize: 25, localQueue: { size: prefetch }, completeJobBatchDelay: 0, failJobBatchDelay: 0 }
  return {
    add: (data) => utils.addJob('job', data),
    addMany: (all) => utils.addJobs(all.map((payload) => ({ identifier: 'job', payload }))),
    work: async (handler, concurrency) => {
      const taskList = { job: (data: unknown) => handler(data as JobData) }
      const runner = await run({
        ...shared,
        concurrency,
        noHandleSignals: true,
        preset: { worker },
        taskList,
      })
      return { close: () => runner.stop() }
    },
    close: async () => await utils.release(),
  }
}
