// No block cuts, strands or repeats work only because it is slow. Time is virtual.
import { describe, expect, test } from 'vitest'
import type { Althing } from '../src/blocks/althing.ts'
import { simulated } from '../src/blocks/streams/job-fixture.test-support.ts'
import { eventually, sleep } from '../src/core/block/test-bed.test-support.ts'

const minuteMs = 60_000

/** Each gives its block more work than it can start at once. */
const blocks: Record<string, (althing: Althing, work: () => Promise<void>) => Promise<unknown>> = {
  async queues({ queues }, work) {
    await queues.open('a').addMany([{ data: 1 }, { data: 2 }])
    queues.open('a').process(work)
  },
  async workflows({ workflows }, work) {
    const twice = workflows.open('a', async (saga) => {
      await saga.step('first', work)
      await saga.step('second', work)
    })
    await twice.start(undefined)
  },
  async cron({ cron }, run) {
    await cron.schedule({ name: 'a', schedule: '* * * * *', run })
    await cron.runNow('a')
  },
  async bus({ bus }, work) {
    await bus.subscribe('a', work)
    await bus.publish('a', 1)
  },
  async topics({ topics }, work) {
    await topics.open('a').publishMany([{ data: 1 }, { data: 2 }])
    void (async () => {
      for await (const _ of topics.open('a').consume('group')) await work()
    })()
  },
  async streams({ topics, streams }, work) {
    const input = topics.open('in', { partitions: 1 })
    await input.publishMany([{ data: 1 }, { data: 2 }])
    const call = (): Promise<number> => work().then(() => 1)
    await streams.run('a', (flow) =>
      flow.from(input).mapAsync(call, { concurrency: 1, timeout: '1h' }).to(topics.open('out')),
    )
  },
  async compute({ compute }, work) {
    await compute.work({ name: 'a', cpu: 1, tasks: { work } })
    await Promise.all([compute.submit('work'), compute.submit('work')])
  },
}

describe.each(Object.entries(blocks))('draining %s', (block, start) => {
  async function started(althing: Althing, workMs: number) {
    const counts = { started: 0, finished: 0 }
    await start(althing, async () => {
      counts.started++
      await sleep(althing.world, workMs)
      counts.finished++
    })
    await eventually(althing.world, () => expect(counts.started).toBe(1))
    return counts
  }

  test('gives running work the whole grace period, and starts no more', () =>
    simulated(async (althing) => {
      const counts = await started(althing, 6 * minuteMs)
      expect(await althing.drain({ grace: '7m' })).toEqual({ unfinished: [] })
      expect(counts).toEqual({ started: 1, finished: 1 })
    }))

  test('lets running work call actors that only this process hosts', () =>
    simulated(async (althing) => {
      const counts = { started: 0, finished: 0 }
      const actors = althing.actors.open('b', { state: {}, methods: { finish: () => counts.finished++ } })
      await actors.host()
      await start(althing, async () => {
        counts.started++
        await sleep(althing.world, 3_000)
        await actors.call('c', 'finish')
      })
      await eventually(althing.world, () => expect(counts.started).toBe(1))
      expect([await althing.drain({ grace: '10s' }), counts.finished]).toEqual([{ unfinished: [] }, 1])
    }))

  test('reports the work that outlasts it', () =>
    simulated(async (althing) => {
      const counts = await started(althing, 30_000)
      const { unfinished } = await althing.drain({ grace: '20s' })
      expect([unfinished, counts.finished]).toEqual([[{ block, name: 'a', ids: [expect.any(String)] }], 0])
    }))
})

test('a new consumer does not repeat a slow message', () =>
  simulated(async ({ topics, world }) => {
    const topic = topics.open('a', { partitions: 2 })
    let handled = 0
    const consume = async (): Promise<void> => {
      for await (const _ of topic.consume('group')) await sleep(world, ++handled * minuteMs)
    }
    await topic.publish(1, { partition: 1 })
    void consume()
    await eventually(world, () => expect(handled).toBe(1))
    void consume()
    await sleep(world, 2 * minuteMs)
    expect(handled).toBe(1)
  }))

test('a slow load runs once for all callers of two processes', () =>
  simulated(async (althing, another) => {
    await using other = another()
    let loads = 0
    const load = (): Promise<string> => sleep(althing.world, ++loads * minuteMs).then(() => 'text')
    const caches = [althing, other].map((each) => each.caches.open('a', { load }))
    const answers: Promise<unknown>[] = []
    for (let i = 0; i < 30; i++) {
      answers.push(...caches.map((cache) => cache.get('k')))
      await sleep(althing.world, 2_000)
    }
    expect([new Set(await Promise.all(answers)), loads]).toEqual([new Set(['text']), 1])
  }))

test('callers wait out a hung load only once', () =>
  simulated(async ({ caches, world }) => {
    const cache = caches.open('a')
    cache.getOrLoad('k', () => new Promise(() => {})).catch(() => {})
    for (const expectedMs of [5 * minuteMs, 5_000]) {
      await sleep(world, 10_000)
      const startMs = world.clock.monotonicMs()
      expect(await cache.getOrLoad('k', () => 'own')).toBe('own')
      expect(world.clock.monotonicMs() - startMs).toBeCloseTo(expectedMs, -3)
    }
  }))

test('nested tasks borrow the cores of waiting ones, and no more', () =>
  simulated(async ({ compute, world }) => {
    const leaves = { now: 0, max: 0 }
    const count = async (depth: number): Promise<number> => {
      if (depth > 0) {
        const child = (): Promise<number> => compute.run('count', depth - 1, { memory: '1GiB' })
        const [first, second] = await Promise.all([child(), child()])
        return first + second + (await child())
      }
      leaves.max = Math.max(leaves.max, ++leaves.now)
      await sleep(world, 2_000)
      leaves.now--
      return 1
    }
    await compute.work({ cpu: 2, memory: '6GiB', tasks: { count } })
    const roots = Array.from({ length: 8 }, () => compute.run('count', 2, { memory: '1GiB' }))
    expect([await Promise.all(roots), leaves.max]).toEqual([Array(8).fill(9), 2])
  }))

test.each([
  ['ends late', 20_000, 20_000],
  ['hangs', 10 * minuteMs, 55_000],
])('the retry of a job waits for a timed-out handler that %s', (_, workMs, expectedMs) =>
  simulated(async ({ queues, world }) => {
    const queue = queues.open<number, number>('a')
    const startMs = world.clock.monotonicMs()
    queue.process(
      async ({ attempt }) => {
        if (attempt === 1) await sleep(world, workMs)
        return world.clock.monotonicMs() - startMs
      },
      { timeout: '5s' },
    )
    expect(await (await queue.add(1)).result()).toBeCloseTo(expectedMs, -3)
  }),
)
