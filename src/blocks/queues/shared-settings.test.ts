import { expect, test } from 'vitest'
import { putJson } from '../../core/block/key-operations.ts'
import { type App, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { Queue, QueueOptions } from './queue.ts'
import { QueueService } from './queue-service.ts'

const inOrder = { perKey: { concurrency: 1 } }
const daily = { rate: { max: 1, per: '1d' } }

/** Each has a service of its own, as a process does. */
function start(app: App, options: QueueOptions<number> = {}, program = '') {
  const service = new QueueService({ ...app, program })
  return { service, queue: service.open<number>('work', options) }
}

/** Its workers note how many jobs run at once. */
function meter({ world }: App) {
  const seen = { now: 0, most: 0, done: 0 }
  const handler = async (): Promise<void> => {
    seen.most = Math.max(seen.most, ++seen.now)
    await sleep(world, 200)
    seen.now -= 1
    seen.done += 1
  }
  const work = (queue: Queue<number>) => queue.process(handler, { concurrency: 4 })
  const mostOf = async (queue: Queue<number>): Promise<number> => {
    seen.most = 0
    await addEight(queue)
    await queue.drained()
    return seen.most
  }
  return { seen, work, mostOf }
}

const addEight = (queue: Queue<number>) =>
  queue.addMany(Array.from({ length: 8 }, (_, data) => ({ data, key: 'ada' })))

test("a producer's attempts hold in a worker that states none", () =>
  simulate(async (app) => {
    let runs = 0
    start(app).queue.process(() => Promise.reject(new Error(`run ${++runs}`)))
    await sleep(app.world, 1_000)
    const job = await start(app, { attempts: 1 }).queue.add(0)
    await expect(job.result()).rejects.toThrow('run 1')
  }))

test.each([
  ['a producer', false],
  ['another worker', true],
])('the order that %s states holds in a worker without options', (_, isWorker) =>
  simulate(async (app) => {
    const { work, mostOf } = meter(app)
    const [stating, silent] = [start(app, inOrder).queue, start(app).queue]
    if (isWorker) work(stating)
    await sleep(app.world, 500)
    work(silent)
    await sleep(app.world, 500)
    expect(await mostOf(isWorker ? silent : stating)).toBe(1)
  }),
)

test("a producer's limits outlast it until its jobs have ended, and no longer", () =>
  simulate(async (app) => {
    const { seen, work, mostOf } = meter(app)
    const script = start(app, inOrder)
    await addEight(script.queue)
    await script.service.close()
    const { queue } = start(app)
    work(queue)
    await queue.drained()
    expect(seen).toMatchObject({ most: 1, done: 8 })
    await sleep(app.world, 2_000)
    expect(await mostOf(queue)).toBe(4)
    expect(await keysUnder(app.store, '/althing/queues/work/member-options/')).toEqual([])
  }))

test('the jobs of a key keep their order while the worker that states it restarts', () =>
  simulate(async (app) => {
    const { seen, work, mostOf } = meter(app)
    const [worker, { queue }] = [work(start(app, inOrder).queue), start(app)]
    work(queue)
    await sleep(app.world, 500)
    await addEight(queue)
    await worker.close()
    await queue.drained()
    expect(seen.most).toBe(1)
    await sleep(app.world, 2_000)
    expect(await mostOf(queue)).toBe(4)
  }))

test.each([
  ['changes', { rate: { max: 100, per: '1s' } }, daily],
  ["changes a key's", { perKey: { rate: { max: 100, per: '1s' } } }, { perKey: daily }],
  ['removes', {}, daily],
])(
  'a rolling deploy that %s rate applies to the backlog once the old processes have left',
  (_, next, before) =>
    simulate(async (app) => {
      const { seen, work } = meter(app)
      const old = [start(app, before), start(app, before)] as const
      await addEight(old[0].queue)
      work(old[1].queue)
      await sleep(app.world, 1_000)
      work(start(app, next).queue)
      await start(app, next).queue.add(8, { key: 'ada' })
      await sleep(app.world, 5_000)
      expect(seen.done).toBe(1)
      for (const { service } of old) await service.close()
      await sleep(app.world, 3_000)
      expect(seen.done).toBe(9)
    }),
)

test('while two processes disagree the safer value holds, and a lasting conflict is reported', () =>
  simulate(async (given) => {
    const lines: string[] = []
    const log = (level: string, line: string) => void (level === 'warn' && lines.push(line))
    const app = { ...given, world: { ...given.world, logger: { log } } }
    const job = await start(app, { attempts: 1 }, 'web').queue.add(0)
    start(app, { attempts: 5 }, 'worker').queue.process(({ attempt }) =>
      Promise.reject(new Error(`run ${attempt}`)),
    )
    await expect(job.result()).rejects.toThrow('run 1')
    await sleep(app.world, 15_000)
    expect(lines).toEqual([])
    await sleep(app.world, 30_000)
    expect(lines).toEqual([
      "running processes give the queue 'work' conflicting options: attempts is 1 in web, and 5 in worker",
    ])
  }))

test.each([
  [
    'members/older',
    '{"althing":"0.7.0","program":"a","settings":{"concurrency":2,"attempts":10,"backoff":{"minMs":1000,"maxMs":3600000},"results":{"forMs":3600000,"most":1000}}}',
  ],
  ['member-options/7/producer', '{"program":"a","stated":{"concurrency":2}}'],
])('the stored statement %s keeps its meaning', (key, text) =>
  simulate(async (app) => {
    const { lease } = await app.store.grantLease({ ttlMs: 60_000 })
    await app.store.txn({ then: [putJson(`/althing/queues/work/${key}`, JSON.parse(text), lease)] })
    const { work, mostOf } = meter(app)
    const { queue } = start(app)
    work(queue)
    expect(await mostOf(queue)).toBe(2)
  }),
)
