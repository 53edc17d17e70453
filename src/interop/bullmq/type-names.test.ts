import { expect, test } from 'vitest'
import {
  type AdvancedOptions,
  type BulkJobOptions,
  type MinimalJob,
  Queue,
  type QueueBaseOptions,
  type RateLimiterOptions,
  type RedisOptions,
  Worker,
} from './index.ts'

test("a program with BullMQ's type names and Redis tuning compiles and runs", async () => {
  const connection: RedisOptions = {
    url: 'memory:',
    enableReadyCheck: false,
    retryStrategy: (times) => times,
  }
  const base: QueueBaseOptions = { connection, skipVersionCheck: true }
  const limiter: RateLimiterOptions = { max: 5, duration: 1_000 }
  const settings: AdvancedOptions = {
    backoffStrategy: (_made, _type, _error, job?: MinimalJob) => job?.delay ?? 0,
  }
  const opts: BulkJobOptions = { jobId: 'first' }
  await using queue = new Queue('bills', { ...base, streams: { events: { maxLen: 10 } } })
  await using worker = new Worker('bills', async (job) => job.id, { ...base, limiter, settings })
  const result = new Promise((resolve) => worker.once('completed', (_, value) => resolve(value)))
  await queue.addBulk([{ name: 'bill', data: {}, opts }])
  expect(await result).toBe('first')
})
