import { expect, test } from 'vitest'
import { type App, eventually, sleep, withBed } from '../../core/block/test-bed.test-support.ts'
import { QueueOverview } from './queue-overview.ts'
import { QueueService } from './queue-service.ts'

const open = ({ store, world, accept }: App) => new QueueService({ store, world, accept, ttl: '1m' })

async function remembered({ store, world }: App): Promise<string[]> {
  const { jobs } = await new QueueOverview(store, world).jobs('mails', { state: 'completed', limit: 10 })
  return jobs.map(({ id }) => id).sort()
}

test('jobs with ids count towards the most results once their ids are free again', () =>
  withBed(async (app) => {
    await using queues = open(app)
    const queue = queues.open('mails', { keepFor: '1d', results: { max: 2 } })
    queue.process(() => 'sent')
    for (const id of ['a', 'b', 'c']) await (await queue.add(0, { id })).result()
    await sleep(app.world, 590_000)
    expect(await remembered(app)).toEqual(['a', 'b', 'c'])
    await eventually(app.world, async () => expect(await remembered(app)).toEqual(['b', 'c']))
  }))

test('a new worker forgets old results, though a newer one has an id that sorts first', () =>
  withBed(async (app) => {
    const options = { keepFor: '10m' } as const
    {
      await using queues = open(app)
      const queue = queues.open('mails', options)
      queue.process(() => 'sent')
      await (await queue.add(0, { id: 'older' })).result()
      await sleep(app.world, 300_000)
      await (await queue.add(0, { id: 'newer' })).result()
    }
    await using queues = open(app)
    queues.open('mails', options).process(() => 'sent')
    await sleep(app.world, 290_000)
    await eventually(app.world, async () => expect(await remembered(app)).toEqual(['newer']))
  }))
