import { expect, test } from 'vitest'
import {
  aborted,
  type App,
  eventually,
  overriding,
  simulate,
  sleep,
} from '../../../core/block/test-bed.test-support.ts'
import { openJobs } from '../adapters/open-jobs.ts'
import { withLinks } from '../queue-link.ts'
import { QueueService } from '../queue-service.ts'
import type { QueueSettingsOptions } from '../queue-settings.ts'
import { ClaimSizer } from './claim-sizer.ts'

const open = (app: App, options?: QueueSettingsOptions) => new QueueService(app).open<number>('work', options)
const numbers = (length: number) => Array.from({ length }, (_, i) => i)
const jobs = (length: number) => numbers(length).map((data) => ({ data }))
const counts = ({ store, world }: App) =>
  withLinks(store, world, async (links) => (await links.to('work').status()).counts)
const never = () => new Promise<never>(() => {})

test.each([
  [{}, {}, true],
  [{}, { prefetch: 0 }, false],
  [{ attempts: 1 }, {}, false],
  [{ concurrency: 50 }, {}, false],
] as const)('with a queue %j and a worker %j, claims grow: %s', (settings, options, grows) =>
  simulate(async (app) => {
    const queue = new QueueService(app).open<number>('work', settings)
    await queue.addMany(jobs(100))
    const active = await new Promise<number>((resolve) => {
      queue.process(async ({ data }) => {
        if (data === 40) resolve((await counts(app)).active)
      }, options)
    })
    expect(active > 1).toBe(grows)
  }),
)

test('a worker that has returned jobs claims less ahead for two seconds', () => {
  let nowMs = 0
  const sizer = new ClaimSizer({ monotonicMs: () => nowMs })
  /** Runs jobs of one millisecond, and returns how many the worker then holds. */
  const heldAfter = (count: number): number => {
    for (let i = 0; i < count; i++) {
      nowMs += 1
      sizer.finished()
    }
    return 1 + sizer.prefetch(1)
  }
  expect(heldAfter(50)).toBe(50)
  sizer.reset()
  expect([heldAfter(50), heldAfter(1_000), heldAfter(1_000)]).toEqual([13, 33, 50])
})

test('jobs go back when one turns slow, and keep their order and their attempts', () =>
  simulate(async (app) => {
    const queue = open(app)
    await queue.addMany(jobs(300))
    const started: [number, number][] = []
    const active: number[] = []
    queue.process(async ({ data, attempt }) => {
      started.push([data, attempt])
      if (data % 70 !== 69) return
      await sleep(app.world, 300)
      active.push((await counts(app)).active)
    })
    await queue.drained()
    expect(active).toEqual([1, 1, 1, 1])
    expect(started).toEqual(numbers(300).map((data) => [data, 1]))
  }))

test.each(['pause', 'priority'])('a %s applies to claimed jobs within 100 ms', (change) =>
  simulate(async (app) => {
    const { world } = app
    const queue = open(app)
    await queue.addMany(jobs(300))
    let [changedAtMs, lastStartMs, hasUrgentRun] = [0, 0, false]
    queue.process(async ({ data }) => {
      hasUrgentRun ||= data < 0
      if (!hasUrgentRun) lastStartMs = world.clock.monotonicMs()
      if (data > 40) await sleep(world, 10)
      if (data !== 40) return
      await (change === 'pause' ? queue.pause() : queue.add(-1, { priority: 9 }))
      changedAtMs = world.clock.monotonicMs()
    })
    await sleep(world, 10_000)
    expect(changedAtMs).toBeGreaterThan(0)
    expect(lastStartMs - changedAtMs).toBeLessThanOrEqual(100)
    expect(hasUrgentRun).toBe(change === 'priority')
  }),
)

test.each([0, 200])('after %i quick jobs, four workers share jobs of one second evenly', (quick) =>
  simulate(async (app, bed) => {
    const queue = open(app)
    await queue.addMany(jobs(quick + 80))
    const slow: number[][] = [[], [], [], []]
    for (const [i, own] of slow.entries())
      bed.spawn(`worker${i}`, async (worker) => {
        open(worker).process(
          ({ data }) => data < quick || sleep(worker.world, 1_000).then(() => own.push(data)),
          { concurrency: 2 },
        )
      })
    await queue.drained()
    expect(slow.map(({ length }) => length)).toEqual([20, 20, 20, 20])
  }),
)

test.each([
  [1, {}],
  [3, {}],
  [3, { prefetch: 50 }],
])('a job with %i attempts that crashes its workers %j takes no unstarted job along', (attempts, options) =>
  simulate(async (app, bed) => {
    const settings = { backoff: { first: 1, max: 1 } }
    const queue = open(app, settings)
    await queue.addMany(jobs(80).map((job) => ({ ...job, id: `job${job.data}`, attempts })))
    const started: number[] = []
    const spawn = (name: string) =>
      bed.spawn(name, async (worker) => {
        open(worker, settings).process(({ data }) => {
          started.push(data)
          return data === 40 && never()
        }, options)
      })
    const poisoned = () => started.filter((data) => data === 40).length
    for (let crashes = 1; crashes <= attempts; crashes++) {
      const worker = spawn(`worker${crashes}`)
      await eventually(app.world, () => expect(poisoned()).toBe(crashes))
      const active = (await counts(app)).active
      if (crashes === 1) expect(active).toBeGreaterThan(2)
      worker.crash()
    }
    spawn('last')
    await queue.drained()
    expect((await queue.deadLetters()).map(({ id }) => id)).toEqual(['job40'])
    expect(poisoned()).toBe(attempts)
    expect(new Set(started).size).toBe(80)
  }),
)

test('a younger worker trims the results while the oldest is blocked', () =>
  simulate(async (app, bed) => {
    const settings = { results: { max: 1 } }
    const oldest = bed.spawn('oldest', async (worker) => void open(worker, settings).process(() => {}))
    await sleep(app.world, 1_000)
    oldest.blockLoop(25_000)
    const queue = open(app, settings)
    queue.process(() => {})
    await queue.addMany(jobs(5))
    await sleep(app.world, 5_000)
    expect((await counts(app)).completed).toBe(5)
    await sleep(app.world, 18_000)
    expect((await counts(app)).completed).toBe(1)
  }))

test.each([
  ['64e34315454b75e0-p', 0, 'dead'],
  ['64e34315454b75e0-p', -1, 'completed'],
  ['64e34315454b75e0', -1, 'dead'],
] as const)(
  'a stored last attempt of the worker %s, marked at delivery %i, ends %s',
  (worker, offset, state) =>
    simulate(async (app) => {
      const queue = open(app)
      await queue.add(1, { id: 'a', attempts: 1 })
      await withLinks(app.store, app.world, async (links) => {
        const link = links.to('work')
        await link.run({ commands: [{ queue: 'work', type: 'claim', worker, most: 1 }] })
        const { delivery } = (await link.get('a'))!
        await link.update({ change: { id: 'a', note: `{"startedIn":${delivery + offset}}` } })
      })
      queue.process(() => {})
      await queue.drained()
      expect((await counts(app))[state]).toBe(1)
    }),
)

test('a new subscription reads no quick job again, but finds that a slow one was cancelled before it', () =>
  simulate(async (app) => {
    const stored = openJobs(app.store, app.world)
    const list = stored.list.bind(stored)
    let [reads, isAborted, subscribed] = [0, false, () => {}]
    stored.list = (queue, query, call) => {
      if (query.worker !== undefined) reads += 1
      return list(queue, query, call)
    }
    stored.listen = (_queue, hear) => {
      subscribed = () => hear('taken', true)
      return () => {}
    }
    const queue = open({ ...app, store: overriding(app.store, { openJobs: async () => stored }) })
    await queue.addMany(jobs(300))
    const slow = await queue.add(-1)
    queue.process(async ({ data, signal }) => {
      if (data === 50) subscribed()
      await (data < 0 ? aborted(signal).then(() => (isAborted = true)) : sleep(app.world, 1))
    })
    await sleep(app.world, 3_000)
    await queue.cancel(slow.id)
    expect([reads, isAborted]).toEqual([0, false])
    subscribed()
    await sleep(app.world, 300)
    expect([reads, isAborted]).toEqual([1, true])
  }))
