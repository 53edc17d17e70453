import { describe, expect, test } from 'vitest'
import { type App, eventually, simulate } from '../../core/block/test-bed.test-support.ts'
import { type QueueEvent, queueEvents } from './queue-events.ts'
import { QueueService } from './queue-service.ts'
import { reject } from './job-errors.ts'

const open = ({ store, world, accept }: App) => new QueueService({ store, world, accept, ttl: '1s' })

function brief(event: QueueEvent): string {
  return 'id' in event ? `${event.id} ${event.type}` : event.type
}

/** Collects events until the signal fires. */
async function follow({ store }: App, seen: QueueEvent[], signal: AbortSignal, after?: string) {
  for await (const event of queueEvents(store, 'work', { after, signal })) seen.push(event)
}

describe('the events of a queue', () => {
  test('tell what becomes of each job, in its order', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<string>('work', { attempts: 2 })
      const seen: QueueEvent[] = []
      const ending = new AbortController()
      const following = follow(app, seen, ending.signal)
      await eventually(app.world, () => expect(seen.map(brief)).toEqual(['watching']))
      await queue.add('x', { id: 'gone', delay: '1h' })
      await queue.cancel('gone')
      queue.process(({ data, attempt }) => {
        if (data === 'bad') throw reject('never')
        if (attempt === 1) throw new Error('once')
        return 7
      })
      await queue.add('good', { id: 'good' })
      await eventually(app.world, () => expect(seen.at(-1)).toMatchObject({ type: 'completed', result: 7 }))
      await queue.add('bad', { id: 'bad' })
      await eventually(app.world, () => expect(seen.at(-1)?.type).toBe('failed'))
      await queue.pause()
      await queue.resume()
      await queue.replay()
      await eventually(app.world, () => expect(seen.filter(({ type }) => type === 'failed')).toHaveLength(2))
      expect(seen.map(brief)).toEqual([
        ...['watching', 'gone added', 'gone cancelled'],
        ...['good added', 'good active', 'good retrying', 'good active', 'good completed'],
        ...['bad added', 'bad active', 'bad failed', 'paused', 'resumed'],
        ...['bad added', 'bad active', 'bad failed'],
      ])
      ending.abort()
      await following
    })
  })

  test('tell of each step of a job in its turn, also of steps that were stored together', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<number>('work')
      const seen: QueueEvent[] = []
      const ending = new AbortController()
      const following = follow(app, seen, ending.signal)
      queue.process(({ data }) => data)
      await eventually(app.world, () => expect(seen).toHaveLength(1))
      // A worker of this process is free: such a job is added and begun at once.
      await (await queue.add(0)).result()
      const jobs = await queue.addMany(Array.from({ length: 20 }, (_, data) => ({ data })))
      await Promise.all(jobs.map((job) => job.result()))
      await eventually(app.world, () => expect(seen).toHaveLength(1 + 21 * 3))
      for (const { id } of jobs) {
        const steps = seen.filter((event) => 'id' in event && event.id === id).map(({ type }) => type)
        expect(steps).toEqual(['added', 'active', 'completed'])
      }
      expect(seen.slice(1, 4).map(({ type }) => type)).toEqual(['added', 'active', 'completed'])
      ending.abort()
      await following
    })
  })

  test('go on after any of them, and repeat and omit none', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<number>('work')
      const all: QueueEvent[] = []
      const ending = new AbortController()
      const following = follow(app, all, ending.signal)
      await eventually(app.world, () => expect(all).toHaveLength(1))
      // One transaction: a position may lie in the middle of it.
      await queue.addMany([1, 2, 3, 4].map((data) => ({ data })))
      await eventually(app.world, () => expect(all).toHaveLength(5))
      for (const [i, { position }] of all.entries()) {
        const rest: QueueEvent[] = []
        const resumed = follow(app, rest, ending.signal, position)
        await eventually(app.world, () => expect(rest.slice(1)).toEqual(all.slice(i + 1)))
        void resumed
      }
      ending.abort()
      await following
    })
  })

  test('refuse a position that is none', async () => {
    await simulate(async ({ store }) => {
      const events = queueEvents(store, 'work', { after: 'yesterday' })
      await expect(events.next()).rejects.toThrow(/after.*yesterday.*position of an event/)
    })
  })
})
