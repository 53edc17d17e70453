import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { Queue, QueueEvents, Worker } from 'althing/bullmq'
import { afterAll, expect, test } from 'vitest'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

afterAll(removeScratchFolders)

const processor = `export default async (job) => {
  await job.log('attempt ' + job.attemptsMade)
  if (job.attemptsMade === 0) process.exit(3)
  return job.data * 2
}`

test.each([false, true])(
  'a job outlives the crash of its sandbox (threads: %s)',
  async (useWorkerThreads) => {
    const file = path.join(scratchFolder('sandbox'), 'processor.mjs')
    writeFileSync(file, processor)
    const connection = 'memory:'
    await using queue = new Queue('sandboxed', { connection })
    await using events = new QueueEvents('sandboxed', { connection })
    await using _ = new Worker('sandboxed', file, { connection, useWorkerThreads })
    const job = await queue.add('n', 21, { attempts: 2 })
    expect(await job.waitUntilFinished(events)).toBe(42)
    expect((await queue.getJob(job.id))?.failedReason).toMatch('exit code: 3')
    expect((await queue.getJobLogs(job.id)).logs).toEqual(['attempt 0', 'attempt 1'])
  },
)
