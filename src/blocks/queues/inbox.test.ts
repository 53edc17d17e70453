import { expect, test } from 'vitest'
import { type App, eventually, keysUnder, simulate } from '../../core/block/test-bed.test-support.ts'
import { reject } from './job-errors.ts'
import type { JobWrites } from './queue.ts'
import { QueueService } from './queue-service.ts'

async function commit({ store }: App, ...jobs: readonly JobWrites[]): Promise<boolean> {
  return (
    await store.txn({ compare: jobs.flatMap((job) => job.compare), then: jobs.flatMap((job) => job.then) })
  ).succeeded
}

test.each([3, 1_100])('%i jobs of transactions run in commit order, and later adds behind them', (count) =>
  simulate(async (app) => {
    await using queues = new QueueService(app)
    const queue = queues.open<number>('ordered', { results: { max: 0 } })
    const last = await queue.writes(count - 1)
    const others = await Promise.all(Array.from({ length: count - 1 }, (_, n) => queue.writes(n)))
    while (others.length > 0) await commit(app, ...others.splice(0, 100))
    await commit(app, last)
    await Promise.all([queue.add(count), queue.add(count + 1, { id: 'own' })])
    const seen: number[] = []
    queue.process(({ data }) => void seen.push(data), { prefetch: 500 })
    await queue.drained()
    expect(seen).toEqual(Array.from({ length: count + 2 }, (_, n) => n))
  }),
)

test.each(['writes', 'add', 'replay'])(
  'the id of a dead job is free for a transaction until %s takes it',
  (rival) =>
    simulate(async (app) => {
      await using queues = new QueueService(app)
      const queue = queues.open('once')
      const worker = queue.process(() => Promise.reject(reject('no')))
      await expect((await queue.add('first', { id: 'a' })).result()).rejects.toThrow('no')
      await worker.drain()
      const late = await queue.writes('late', { id: 'a' })
      if (rival === 'writes') expect(await commit(app, await queue.writes(rival, { id: 'a' }))).toBe(true)
      else if (rival === 'add') await queue.add(rival, { id: 'a' })
      else await queue.replay({ id: 'a', data: rival })
      const result = queue.result('a')
      expect(await commit(app, late)).toBe(false)
      queue.process(({ data }) => data)
      expect(await result).toBe(rival)
      expect(await commit(app, late)).toBe(false)
    }),
)

test('dependencies hold within one commit, and beyond the size of a transaction', () =>
  simulate(async (app) => {
    await using queues = new QueueService(app)
    const queue = queues.open<string>('flow')
    const parts = await queue.addMany(Array.from({ length: 140 }, () => ({ data: 'part', delay: '2s' })))
    await commit(
      app,
      await queue.writes('a', { id: 'a', after: ['b'] }),
      await queue.writes('b', { id: 'b', after: parts }),
    )
    await queue.addMany(Array.from({ length: 40 }, () => ({ data: 'leaf', after: ['a'] })))
    const seen: string[] = []
    for (const concurrency of [20, 30]) queue.process(({ data }) => void seen.push(data), { concurrency })
    await queue.drained()
    expect([seen.length, seen.indexOf('b'), seen.indexOf('a'), seen.indexOf('leaf')]).toEqual([
      182, 140, 141, 142,
    ])
    await eventually(app.world, async () =>
      expect(await keysUnder(app.store, '/althing/queues/flow/after/')).toEqual([]),
    )
  }))
