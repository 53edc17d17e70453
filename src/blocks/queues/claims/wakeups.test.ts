import { expect, test } from 'vitest'
import {
  aborted,
  type App,
  type Bed,
  overriding,
  simulate,
  sleep,
} from '../../../core/block/test-bed.test-support.ts'
import { openJobs } from '../adapters/open-jobs.ts'
import { QueueService } from '../queue-service.ts'
import type { JobWorker } from '../worker.ts'

const size = 10

/** Starts idle workers with one slot each, the oldest first. The job `long` runs until it is cancelled. */
async function fleet(app: App, bed: Bed) {
  const seen = {
    claims: 0,
    events: 0,
    losesOffers: false,
    ranOn: [] as number[],
    workers: [] as JobWorker<string>[],
  }
  const open = (own: App) => {
    const jobs = openJobs(own.store, own.world)
    const [run, listen, events] = [jobs.run.bind(jobs), jobs.listen.bind(jobs), jobs.events.bind(jobs)]
    jobs.run = (steps, call) => {
      if (steps[0]?.commands[0]?.type === 'claim') seen.claims += 1
      return run(steps, call)
    }
    jobs.listen = (queue, hear, worker) =>
      listen(queue, (notice) => (worker !== undefined && seen.losesOffers) || hear(notice), worker)
    jobs.events = async function* (...given) {
      for await (const batch of events(...given)) {
        if (batch.kind === 'events') seen.events += batch.events.length
        yield batch
      }
    }
    const store = overriding(own.store, { openJobs: async () => jobs })
    return new QueueService({ ...own, store, ttl: '1m' }).open<string>('mail', { results: { max: 0 } })
  }
  const queue = open(app)
  await queue.add('first')
  for (let i = 0; i < size; i++) {
    bed.spawn(`w${i}`, async (own) => {
      seen.workers[i] = open(own).process(({ data, signal }) => {
        seen.ranOn.push(i)
        return data === 'long' ? aborted(signal) : data
      })
    })
    await sleep(app.world, 200)
  }
  const addEvery = async (ms: number, count: number, data = 'short') => {
    for (let i = 0; i < count; i++) await queue.add(data).then(() => sleep(app.world, ms))
  }
  return Object.assign(seen, { claims: 0, ranOn: [] as number[], queue, addEvery })
}

test('idle workers take turns, and a job wakes only one beside the backups', () =>
  simulate(async (app, bed) => {
    const f = await fleet(app, bed)
    await f.addEvery(30, 2 * size)
    expect([f.ranOn.length, new Set(f.ranOn).size]).toEqual([2 * size, size])
    expect(f.claims / f.ranOn.length).toBeLessThan(2.5)
  }))

test('delayed jobs start on time, and do not each wake every worker', () =>
  simulate(async (app, bed) => {
    const f = await fleet(app, bed)
    for (let i = 0; i < 30; i++) await f.queue.add('short', { delay: 1_000 + 100 * i })
    f.claims = 0
    await sleep(app.world, 4_000)
    expect(f.ranOn).toHaveLength(30)
    expect(f.claims / 30).toBeLessThan(size * 0.7)
  }))

test('a backlog reaches every worker, and so do cancellations', () =>
  simulate(async (app, bed) => {
    const f = await fleet(app, bed)
    const jobs = await f.queue.addMany(Array.from({ length: size }, () => ({ data: 'long' })))
    await sleep(app.world, 200)
    expect(f.ranOn).toHaveLength(size)
    for (const { id } of jobs) await f.queue.cancel(id)
    await sleep(app.world, 200)
    expect(f.workers.filter(({ active }) => active > 0)).toHaveLength(0)
  }))

test.each(['lost', 'sent to dead workers'])('offers that are %s only delay jobs', (fault) =>
  simulate(async (app, bed) => {
    const f = await fleet(app, bed)
    if (fault === 'lost') f.losesOffers = true
    else for (let i = 0; i < size; i++) if (i !== 1) bed.isolate(`w${i}`)
    for (let done = 1; done <= 4; done++) {
      await f.addEvery(350, 1)
      expect(f.ranOn).toHaveLength(done)
    }
  }),
)

test.each(['paused', 'closed'])('a job passes over %s workers, without help from the backups', (state) =>
  simulate(async (app, bed) => {
    const f = await fleet(app, bed)
    for (const worker of f.workers.slice(0, 2)) await worker.setConcurrency(0)
    await f.addEvery(400, 1)
    for (const name of ['w0', 'w1']) bed.isolate(name)
    for (const worker of f.workers.slice(3))
      await (state === 'paused' ? worker.setConcurrency(0) : worker.close())
    await f.addEvery(200, 3)
    expect(f.ranOn.slice(1)).toEqual([2, 2, 2])
  }),
)

test('a caller stops hearing the results of others, and still gets its own', () =>
  simulate(async (app, bed) => {
    const f = await fleet(app, bed)
    const early = (await f.queue.add('early', { delay: 3_000 })).result()
    await f.addEvery(20, 30)
    f.events = 0
    const late = (await f.queue.add('late', { delay: 1_000 })).result()
    await f.addEvery(20, 10)
    expect([await early, await late, f.events]).toEqual(['early', 'late', 2])
  }))
