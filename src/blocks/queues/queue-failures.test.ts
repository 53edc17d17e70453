import { describe, expect, test } from 'vitest'
import { AlthingError } from '../../core/contracts/errors.ts'
import { eventually, failureOf, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { BridgePlace } from './bridges/bridge-end.ts'
import { warned } from '../topics/topic-bed.test-support.ts'
import { reject } from './job-errors.ts'
import { QueueService } from './queue-service.ts'

const invalid = (field: string) => ({ code: 'invalid-argument', message: expect.stringContaining(field) })

describe('a queue', () => {
  test('gives jobs to receive again after it was closed', () =>
    simulate(async (app) => {
      const queue = new QueueService(app).open('hand')
      await queue.receive({ timeout: 100 })
      await queue.close()
      await queue.add('late')
      expect((await queue.receive({ timeout: '5s' }))?.data).toBe('late')
    }))

  test('gives the jobs of a dead worker to others within 10 s, and refuses the end of one that was cut off', () =>
    simulate(async (app, bed) => {
      const queue = new QueueService(app).open('work')
      let late: unknown = 'not begun'
      bed.spawn('other', async (other) => {
        const job = await new QueueService(other).open('work').receive()
        late = 'begun'
        await sleep(other.world, 20_000)
        late = await failureOf(job?.ack('late') as Promise<void>)
      })
      const job = await queue.add('x')
      await eventually(app.world, () => expect(late).toBe('begun'))
      const heal = bed.isolate('other')
      const cutMs = app.world.clock.monotonicMs()
      const again = await queue.receive()
      // The lease, and the pause before a second attempt.
      expect(app.world.clock.monotonicMs() - cutMs).toBeLessThan(10_000 + 2_000)
      heal()
      await eventually(app.world, () => expect(late).toMatchObject({ code: 'stale-token' }))
      await again?.ack('in time')
      expect(await job.result()).toBe('in time')
    }))

  test('replays and purges nothing when the limit is 0 or an option is wrong', () =>
    simulate(async (app) => {
      const queues = new QueueService(app)
      const queue = queues.open('dead')
      const worker = queue.process(() => Promise.reject(reject('no')))
      const jobs = await queue.addMany([{ data: 1 }, { data: 2 }])
      await Promise.allSettled(jobs.map((job) => job.result()))
      await worker.drain()
      const { overview } = queues
      const id = jobs[0]?.id
      expect([await overview.purge('dead', { limit: 0 }), await queue.replay({ limit: 0 })]).toEqual([[], []])
      for (const [call, failure] of [
        [() => overview.purge('dead', { limit: -1 }), invalid('limit')],
        [() => overview.purge('dead', { limit: 1.5 }), invalid('limit')],
        [() => overview.purge('dead', { state: 'failed' as never }), invalid('state')],
        [() => queue.replay({ perSecond: 0 }), invalid('perSecond')],
        [() => queue.replay({ id, data: { amount: Number.NaN } }), invalid('data')],
        [() => queue.replay({ id, data: 'x'.repeat(992 * 1024) }), { code: 'too-large' }],
        [() => queue.add(1, { after: [null as never] }), invalid('after')],
      ] as const)
        expect(await failureOf(call())).toMatchObject(failure)
      expect(await overview.list()).toMatchObject([{ dead: 2, waiting: 0 }])
    }))
})

describe('a bridge', () => {
  const away = () => Promise.reject(new AlthingError('unavailable', 'the broker is away'))

  test('that waits for its broker ends with the service', () =>
    simulate(async (app) => {
      const queues = new QueueService(app)
      let failure: unknown
      void failureOf(queues.bridge({ from: { connect: away }, to: queues.open('in') })).then((error) => {
        failure = error
      })
      await sleep(app.world, 1_000)
      await queues.close()
      await eventually(app.world, () => expect(failure).toMatchObject({ code: 'closed' }))
    }))

  test('that cannot deliver warns once', () =>
    simulate(async (plain) => {
      const [app, warnings] = warned(plain)
      const queues = new QueueService(app)
      const to: BridgePlace = { connect: async () => ({ send: away, receive: away, close: async () => {} }) }
      await queues.open('out').addMany([{ data: 1 }, { data: 2 }])
      await queues.bridge({ from: queues.open('out'), to })
      await sleep(app.world, 20_000)
      expect(warnings).toEqual(['a queue bridge could not deliver a message; retrying'])
    }))
})
