import { Logger, makeWorkerUtils, run } from 'graphile-worker'
import { Batcher } from '../../src/core/base/batcher.ts'
import type { JobData, QueueDriver, QueueTarget } from './queue-driver.ts'

/** With a prefetch it uses a local queue, and batches concurrent adds and the ends of jobs. Each queue has its own schema. */
export async function openGraphileQueue({ url, name, prefetch }: QueueTarget): Promise<QueueDriver> {
  const shared = { connectionString: url, schema: `graphile_${name}`, logger: new Logger(() => () => {}) }
  const utils = await makeWorkerUtils(shared)
  const worker =
    prefetch === undefined
      ? {}
      : { maxPoolSize: 25, localQueue: { size: prefetch }, completeJobBatchDelay: 0, failJobBatchDelay: 0 }
  const add: QueueDriver['add'] = (data) => utils.addJob('job', data)
  const addMany: QueueDriver['addMany'] = (all) =>
    utils.addJobs(all.map((payload) => ({ identifier: 'job', payload })))
  return {
    add: prefetch === undefined ? add : batched(add, addMany),
    addMany,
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

/** Each add sends a NOTIFY, and PostgreSQL commits those one at a time. So concurrent adds share one call. */
function batched(add: QueueDriver['add'], addMany: QueueDriver['addMany']): QueueDriver['add'] {
  const batcher = new Batcher<{ readonly data: JobData; resolve(added: Promise<unknown>): void }>({
    lanes: 2,
    maxCount: ({ length }) => length,
    defer: (start) => process.nextTick(start),
    run: async (calls) => {
      const all = calls.map(({ data }) => data)
      const added = all.length === 1 ? add(all[0] as JobData) : addMany(all)
      for (const call of calls) call.resolve(added)
      await Promise.allSettled([added])
    },
  })
  return (data) => new Promise((resolve) => batcher.add({ data, resolve }))
}
