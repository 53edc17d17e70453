import { expect, test } from 'vitest'
import { overriding, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { Althing } from '../../../blocks/althing.ts'
import { openJobs } from '../../../blocks/queues/adapters/open-jobs.ts'
import { Queue, Worker } from '../index.ts'

test('a completion, its trim and the next claim share one call', () =>
  simulate(async ({ store, world }) => {
    const jobs = openJobs(store, world)
    const run = jobs.run.bind(jobs)
    const calls: string[] = []
    jobs.run = (steps, call) => {
      calls.push(steps.flatMap(({ commands }) => commands.map(({ type }) => type)).join())
      return run(steps, call)
    }
    const connection = new Althing(overriding(store, { openJobs: async () => jobs }), world)
    const queue = new Queue('kept', { connection })
    for (const name of 'abcd') await queue.add(name, {}, { removeOnComplete: 2 })
    const worker = new Worker('kept', async () => {}, { connection })
    await sleep(world, 1_000)
    await worker.close()
    expect((await queue.getCompleted()).map(({ name }) => name)).toEqual(['d', 'c'])
    // The first end may catch a call that the worker's start has scheduled.
    const ends = calls.filter((call) => call.includes('change')).slice(1)
    expect(ends).toEqual(['change,trim,claim', 'change,trim,claim', 'change,trim,claim'])
  }))
