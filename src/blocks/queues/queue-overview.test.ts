import { describe, expect, test } from 'vitest'
import { type App, aborted, eventually, withBed } from '../../core/block/test-bed.test-support.ts'
import type { JobFilter, JobState } from './job-finder.ts'
import { QueueOverview } from './queue-overview.ts'
import { QueueService } from './queue-service.ts'
import { reject } from './job-errors.ts'

const open = ({ store, world, accept }: App) => new QueueService({ store, world, accept, ttl: '1m' })

describe('the overview of queues', () => {
  test('counts and finds jobs by their state', async () => {
    await withBed(async (app) => {
      await using queues = open(app)
      const overview = new QueueOverview(app.store, app.world)
      const queue = queues.open<string>('work', { backoff: { first: '1h' } })
      const worker = queue.process(
        async ({ data, signal }) => {
          if (data === 'rejected') throw reject('never')
          if (data === 'failing') throw new Error('not yet')
          if (data === 'long') await aborted(signal)
          return data
        },
        { concurrency: 2 },
      )
      const ids: readonly JobState[] = ['completed', 'dead', 'retrying', 'delayed', 'active']
      await queue.add('done', { id: 'completed' })
      await queue.add('rejected', { id: 'dead', key: 'a' })
      await queue.add('failing', { id: 'retrying' })
      await queue.add('later', { id: 'delayed', delay: '1h' })
      await queue.add('long', { id: 'active' })
      await eventually(app.world, async () =>
        expect(await overview.list()).toEqual([
          expect.objectContaining({
            ...{ name: 'work', waiting: 0, delayed: 1, active: 1, retrying: 1, dead: 1, workers: 1 },
            isPaused: false,
          }),
        ]),
      )
      await eventually(app.world, async () =>
        expect((await overview.list())[0]?.perSecond?.failed).toBeGreaterThan(0),
      )
      for (const state of ids) {
        const { jobs } = await overview.jobs('work', { state, limit: 10 })
        expect(jobs.map((job) => [job.id, job.state])).toEqual([[state, state]])
        expect(await overview.job('work', state)).toMatchObject({ id: state, state })
      }
      await queue.pause()
      await queue.add('last', { id: 'waiting' })
      const found = async (filter: Partial<JobFilter>) =>
        (await overview.jobs('work', { limit: 10, ...filter })).jobs.map(({ id }) => id)
      expect(await found({ state: 'waiting' })).toEqual(['waiting'])
      expect((await found({})).sort()).toEqual(['active', 'delayed', 'retrying', 'waiting'])
      expect((await overview.jobs('work')).jobs).toHaveLength(4)
      expect(await found({ contains: 'not yet' })).toEqual(['retrying'])
      expect(await overview.job('work', 'dead')).toMatchObject({
        data: 'rejected',
        failure: { reason: 'rejected', message: 'never', stack: expect.stringContaining('never') },
      })
      await queue.cancel('active')
      await worker.close()
    })
  })

  test('pages through jobs, and shows each once', async () => {
    await withBed(async (app) => {
      await using queues = open(app)
      const overview = new QueueOverview(app.store, app.world)
      const queue = queues.open<number>('many')
      const added = await queue.addMany(Array.from({ length: 600 }, (_, data) => ({ data })))
      const seen: string[] = []
      let cursor: string | undefined
      do {
        const page = await overview.jobs('many', { limit: 70, cursor })
        seen.push(...page.jobs.map(({ id }) => id))
        cursor = page.cursor
      } while (cursor !== undefined)
      expect(seen).toEqual(added.map(({ id }) => id))
    })
  })

  test('replays the dead with other data, slowly where asked, and purges what is left', async () => {
    await withBed(async (app) => {
      await using queues = open(app)
      const overview = new QueueOverview(app.store, app.world)
      const queue = queues.open<string>('work')
      const done: string[] = []
      queue.process(({ data }) => {
        if (data.startsWith('bad')) throw reject(`cannot do ${data}`)
        done.push(data)
      })
      for (const data of ['bad 1', 'bad 2', 'bad 3']) await queue.add(data, { id: data.slice(-1) })
      await eventually(app.world, async () => expect((await overview.list())[0]?.dead).toBe(3))
      expect(await overview.replay('work', { contains: 'do bad 2', dryRun: true })).toEqual(['2'])
      await expect(overview.replay('work', { data: 'good' })).rejects.toThrow('pass its id')
      expect(await overview.replay('work', { id: '1', data: 'good' })).toEqual(['1'])
      await eventually(app.world, () => expect(done).toEqual(['good']))
      await queue.pause()
      expect(await overview.replay('work', { perSecond: 0.01 })).toEqual(['2', '3'])
      await eventually(app.world, async () =>
        expect((await overview.list())[0]).toMatchObject({ waiting: 1, delayed: 1, dead: 0 }),
      )
      expect(await overview.purge('work', { state: 'delayed' })).toEqual(['3'])
      await expect(queue.result('3')).rejects.toThrow('cancelled')
      expect(await overview.purge('work', {})).toEqual([])
      await queue.resume()
      await eventually(app.world, async () => expect((await overview.list())[0]?.dead).toBe(1))
      expect(await overview.purge('work', { limit: 1 })).toEqual(['2'])
    })
  })

  test('knows no queue and no job that was never there', async () => {
    await withBed(async (app) => {
      await using queues = open(app)
      const overview = new QueueOverview(app.store, app.world)
      expect(await overview.list()).toEqual([])
      const unknown = { code: 'not-found' }
      await expect(overview.jobs('work', { limit: 1 })).rejects.toMatchObject(unknown)
      await expect(overview.purge('work', {})).rejects.toMatchObject(unknown)
      await expect(overview.cancel('work', 'x')).rejects.toThrow('there is no queue work')
      const queue = queues.open('work')
      const job = await queue.add(1)
      await expect(overview.cancel('work', 'x')).rejects.toThrow('queue work has no job x')
      expect(await overview.cancel('work', job.id)).toBe(true)
      expect(await overview.cancel('work', job.id)).toBe(false)
    })
  })
})
