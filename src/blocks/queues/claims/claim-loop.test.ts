import { expect, test } from 'vitest'
import {
  aborted,
  type App,
  eventually,
  overriding,
  simulate,
  sleep,
} from '../../../core/block/test-bed.test-support.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { JobStep, JobStepReply } from '../../../core/contracts/job-store.ts'
import { openJobs } from '../adapters/open-jobs.ts'
import { QueueService } from '../queue-service.ts'

type Around = (
  steps: readonly JobStep[],
  run: () => Promise<readonly JobStepReply[]>,
) => Promise<readonly JobStepReply[]>

function intercepted(app: App, around: Around): QueueService {
  const jobs = openJobs(app.store, app.world)
  const run = jobs.run.bind(jobs)
  jobs.run = (steps, call) => around(steps, () => run(steps, call))
  return new QueueService({ ...app, store: overriding(app.store, { openJobs: async () => jobs }) })
}

const numbers = (length: number) => Array.from({ length }, (_, data) => ({ data }))
const has = (steps: readonly JobStep[], kind: string) =>
  steps.some(({ commands }) => commands[0]?.type === kind)

test('the ends of prefetched jobs share a call with the next claim', () =>
  simulate(async (app) => {
    const calls: (readonly JobStep[])[] = []
    await using queues = intercepted(app, (steps, run) => {
      if (has(steps, 'change')) calls.push(steps)
      return run()
    })
    const queue = queues.open<number>('short')
    await queue.addMany(numbers(40))
    const seen: { data: number }[] = []
    queue.process(({ data }) => void seen.push({ data }), { prefetch: 9 })
    await queue.drained()
    expect(seen).toEqual(numbers(40))
    expect(calls.map((steps) => has(steps, 'claim'))).toEqual([true, true, true, true])
  }))

test('the next add of a caller that keeps adding leaves before the last job starts', () =>
  simulate(async (app) => {
    const seen: number[] = []
    const seenAtAdds: number[] = []
    await using queues = intercepted(app, (steps, run) => {
      if (has(steps, 'add')) seenAtAdds.push(seen.length)
      return run()
    })
    const queue = queues.open<number>('steady')
    queue.process(({ data }) => void seen.push(data), { concurrency: 4 })
    await sleep(app.world, 1_000)
    for (let n = 0; n < 8; n++) await queue.add(n)
    await queue.drained()
    expect(seen).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
    expect(seenAtAdds).toEqual([0, 1, 2, 3, 3, 4, 5, 6])
  }))

test('half of a large prefetch is claimed while the other half runs', () =>
  simulate(async (app) => {
    const seen: { data: number }[] = []
    const seenAtClaims: number[] = []
    await using queues = intercepted(app, (steps, run) => {
      if (has(steps, 'claim')) seenAtClaims.push(seen.length)
      return run()
    })
    const queue = queues.open<number>('long')
    await queue.addMany(numbers(600))
    queue.process(({ data }) => void seen.push({ data }), { prefetch: 500 })
    await queue.drained()
    expect(seen).toEqual(numbers(600))
    expect(seenAtClaims.slice(0, 3)).toEqual([0, 0, 251])
  }))

test.each(['drain', 'close'] as const)('%s returns prefetched jobs with their attempts', (stop) =>
  simulate(async (app) => {
    await using queues = new QueueService(app)
    const queue = queues.open<number>('slow', { attempts: 1 })
    const [, ...rest] = await queue.addMany(numbers(4))
    const worker = queue.process(() => sleep(app.world, 1_000), { prefetch: 5 })
    await sleep(app.world, 500)
    expect([worker.active, (await queues.overview.list())[0]?.active]).toEqual([1, 4])
    await worker[stop]()
    queue.process(({ attempt }) => attempt)
    expect(await Promise.all(rest.map((job) => job.result()))).toEqual([1, 1, 1])
  }),
)

test('cancelling stops a handler that reports progress all the time, and a prefetched job never starts', () =>
  simulate(async (app) => {
    await using queues = new QueueService(app)
    const queue = queues.open<number>('busy')
    await queue.addMany(numbers(3).map(({ data }) => ({ data, id: `n${data}` })))
    const dependent = await queue.add(3, { after: ['n0'] })
    const begun: number[] = []
    queue.process(
      async ({ data, progress }) => {
        begun.push(data)
        if (data === 0) for (let step = 0; ; step++) await progress(step)
      },
      { prefetch: 2 },
    )
    await eventually(app.world, () => expect(begun).toEqual([0]))
    expect([await queue.cancel('n1'), await queue.cancel('n0')]).toEqual([true, true])
    await queue.result('n2')
    await expect(dependent.result()).rejects.toMatchObject({ details: { reason: 'dependency' } })
    expect(begun).toEqual([0, 2])
  }))

test.each([0, 3_000])('a job costs no attempt if its claim timed out and arrived %i ms later', (lateMs) =>
  simulate(async (app) => {
    let isFirst = true
    await using queues = intercepted(app, async (steps, run) => {
      if (!isFirst || !has(steps, 'claim')) return await run()
      isFirst = false
      void sleep(app.world, lateMs).then(run)
      throw new AlthingError('timeout', 'no answer', { outcome: 'unknown' })
    })
    const queue = queues.open('unsure', { attempts: 1 })
    const jobs = await queue.addMany(numbers(2))
    queue.process(({ attempt }) => sleep(app.world, 5_000).then(() => attempt))
    expect(await Promise.all(jobs.map((job) => job.result()))).toEqual([1, 1])
  }),
)

test('a worker that does not answer holds up no job of the others, however it was added', () =>
  simulate(async (app, bed) => {
    bed.spawn('oldest', async (other) => {
      new QueueService({ ...other, ttl: '1m' }).open('pdfs').process(({ signal }) => aborted(signal))
    })
    await sleep(app.world, 1_000)
    bed.isolate('oldest')
    await using queues = new QueueService(app)
    const queue = queues.open<string>('pdfs')
    const done = new Set<string>()
    queue.process(({ data }) => void done.add(data))
    await queue.add('after', { after: [await queue.add('plain', { delay: 300 })] })
    await queue.repeat('again', 'repeat', { every: 500 })
    await app.store.txn({ then: (await queue.writes('writes')).then })
    await sleep(app.world, 1_000)
    expect(done).toEqual(new Set(['plain', 'after', 'repeat', 'writes']))
  }))
