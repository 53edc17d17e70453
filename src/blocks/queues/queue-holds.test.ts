// These run on every engine, except those that call `simulate`.
import { describe, expect, test } from 'vitest'
import {
  eventually,
  settle,
  simulate,
  testInSimulator,
  withBed,
} from '../../core/block/test-bed.test-support.ts'
import { retryAfter, retryHintOf } from './job-errors.ts'
import { maxHeldKeys } from './queue-holds.ts'
import { withLinks } from './queue-link.ts'
import { QueueService } from './queue-service.ts'

describe('budgets of queues', () => {
  test('a held key starts no job in any process, while other keys go on', () =>
    withBed(async (app) => {
      await using queues = new QueueService(app)
      await using other = new QueueService(app)
      const queue = queues.open('prompts')
      other.open('prompts').process(({ attempt }) => attempt)
      await (await queue.add(0, { key: 'a/ü' })).result()
      await Promise.all(['1h', '1ms'].map((time) => queue.hold(time, { key: 'a/ü' })))
      const held = await queue.add(1, { key: 'a/ü' })
      await (await queue.add(2, { key: 'b' })).result()
      await eventually(app.world, async () =>
        expect(await queues.overview.job('prompts', held.id)).toMatchObject({
          state: 'delayed',
          attempts: 0,
        }),
      )
      const { totals } = await withLinks(app.store, app.world, (links) => links.to('prompts').status())
      expect(totals.failed).toBe(0)
      await queue.liftHold({ key: 'a/ü' })
      await queue.reschedule(held.id, { delay: 0 })
      expect(await held.result()).toBe(1)
    }))

  test('the longest of concurrent holds stops the queue until it is lifted', () =>
    withBed(async (app) => {
      await using queues = new QueueService(app)
      await using other = new QueueService(app)
      const queue = queues.open('prompts')
      await Promise.all([queue.hold('1h'), queue.hold(1)])
      other.open('prompts').process(() => 'done')
      const job = await queue.add(1)
      await settle(app.world)
      expect(await queues.overview.job('prompts', job.id)).toMatchObject({ state: 'waiting' })
      await queue.liftHold()
      expect(await job.result()).toBe('done')
    }))

  test('a job is rescheduled by its id until it starts', () =>
    withBed(async (app) => {
      await using queues = new QueueService(app)
      const queue = queues.open('reminders')
      const soon = await queue.add('soon', { id: 'a/1', delay: '1d' })
      await queue.addMany([
        { data: 1, id: 'late' },
        { data: 2, id: 'dependent', after: [soon] },
      ])
      for (const id of ['late', 'dependent']) expect(await queue.reschedule(id, { delay: '1h' })).toBe(true)
      queue.process(async ({ id, data }) => [data, await queue.reschedule(id, { delay: '1h' })])
      expect(await queue.reschedule(soon.id, { delay: 50 })).toBe(true)
      expect(await soon.result()).toEqual(['soon', false])
      await settle(app.world)
      for (const id of ['late', 'dependent'])
        expect(await queues.overview.job('reminders', id)).toMatchObject({ state: 'delayed' })
      for (const id of [soon.id, 'unknown']) expect(await queue.reschedule(id, { delay: 0 })).toBe(false)
      await expect(queue.reschedule('late', {})).rejects.toMatchObject({ code: 'invalid-argument' })
    }))

  for (const [hold, expected] of [
    ['queue', { a: ['1@0', '1@60', '2@60', '3@60'], b: ['4@60'] }],
    ['key', { a: ['1@0', '1@60', '2@60', '3@60'], b: ['4@0'] }],
  ] as const)
    testInSimulator('exact times', `Retry-After holds the ${hold}, and keeps the order of its jobs`, () =>
      simulate(async (app) => {
        const queue = new QueueService(app).open<number>('prompts', { attempts: 1 })
        const keyOf = (data: number) => (data < 4 ? 'a' : 'b')
        await queue.addMany([1, 2, 3, 4].map((data) => ({ data, key: keyOf(data) })))
        const starts = { a: [] as string[], b: [] as string[] }
        const startMs = app.world.clock.monotonicMs()
        queue.process(({ data }) => {
          const seconds = 2 * Math.floor((app.world.clock.monotonicMs() - startMs) / 2_000)
          if (starts[keyOf(data)].push(`${data}@${seconds}`) === 1 && data === 1)
            throw retryAfter(new Headers({ 'retry-after': '60' }), 'busy', { counts: false, hold })
        })
        await queue.drained()
        expect(starts).toEqual(expected)
      }),
    )

  testInSimulator('many writes', 'the number of held keys is limited', () =>
    simulate(async (app) => {
      const queue = new QueueService(app).open('prompts')
      await Promise.all(Array.from({ length: maxHeldKeys - 1 }, (_, i) => queue.hold('1h', { key: `${i}` })))
      await queue.hold('1h', { key: 'last' })
      await expect(queue.hold('1h', { key: 'more' })).rejects.toMatchObject({ code: 'overloaded' })
      await Promise.all([queue.hold('2h', { key: 'last' }), queue.hold('1h')])
    }),
  )

  test.each([
    ['1.5', 1_500],
    ['Wed, 21 Oct 2015 07:28:30 GMT', 30_000],
    ['9'.repeat(400), 86_400_000],
    ['-1', undefined],
    ['soon', undefined],
  ])('reads Retry-After %#', (value, delayMs) => {
    const headers = new Headers({ 'retry-after': value, date: 'Wed, 21 Oct 2015 07:28:00 GMT' })
    expect(retryHintOf(retryAfter(headers, 'busy')).delayMs).toBe(delayMs)
  })
})
