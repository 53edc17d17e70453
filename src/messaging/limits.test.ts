import { describe, expect, test } from 'vitest'
import { AlthingError } from '../contracts/errors.ts'
import { eventually, failureOf, simulate, sleep } from '../coordination/test-bed.test-support.ts'
import { TypedStore } from '../store/typed-store.ts'
import type { BridgePlace } from './bridges/bridge-end.ts'
import { BusService } from './bus/bus.ts'
import { reject } from './queues/job-errors.ts'
import { QueueService } from './queues/queue-service.ts'
import { never, numbers, warned, withTopics } from './topics/topic-bed.test-support.ts'

const tooLarge = { code: 'too-large' }
const invalid = (field: string) => ({ code: 'invalid-argument', message: expect.stringContaining(field) })
const text = (length: number): string => 'x'.repeat(length)

describe('a queue', () => {
  test('takes data of just under 992 KiB', () =>
    simulate(async (app) => {
      const queue = new QueueService(app).open('large')
      await queue.add(text(992 * 1024 - 100))
      expect(await failureOf(queue.add(text(992 * 1024)))).toMatchObject(tooLarge)
    }))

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
        [() => queue.replay({ id, data: 1n }), invalid('data')],
        [() => queue.replay({ id, data: text(992 * 1024) }), tooLarge],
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
      expect(warnings).toEqual(['a bridge cannot deliver, and tries again'])
    }))
})

describe('the bus', () => {
  test('keeps 1,000 messages for a handler', () =>
    simulate(async (app) => {
      const bus = new BusService(app)
      const stuck = await bus.subscribe('n', () => never)
      await Promise.all(numbers(0, 1_002).map((n) => bus.publish('n', n)))
      await sleep(app.world, 1_000)
      // One is at work.
      expect(stuck.dropped).toBe(1)
    }))

  test('refuses a message of more than a value of the store', () =>
    simulate(async (app) => {
      const bus = new BusService(app)
      await bus.publish('n', text(1_000_000))
      expect(await failureOf(bus.publish('n', text(1024 * 1024)))).toMatchObject(tooLarge)
    }))

  test('fills 32 queues from one exchange, and binds no more', () =>
    simulate(async (app) => {
      const bus = new BusService(app)
      const all = bus.exchange('all', { kind: 'fanout' })
      for (const n of numbers(0, 32)) await all.bind(`q${n}`)
      expect(await failureOf(all.bind('q32'))).toMatchObject(tooLarge)
      expect(await all.publish('n', 1, { id: 'one' })).toMatchObject({ jobs: { length: 32 } })
      const binding = bus.exchange('some', { kind: 'headers' }).bind('q', null as never)
      expect(await failureOf(binding)).toMatchObject(invalid('rule'))
    }))
})

describe('topics', () => {
  const bytes = { encode: (data: Uint8Array) => data, decode: (data: Uint8Array) => data }

  test('have 1 to 100 partitions', () =>
    withTopics(async (topics) => {
      for (const partitions of [1, 100]) topics.topic('orders', { partitions })
      for (const partitions of [0, 101])
        expect(() => topics.topic('orders', { partitions })).toThrow('partitions')
    }))

  test('take a message of 1 MB, of which 24 bytes are its frame', () =>
    withTopics(async (topics) => {
      const blobs = topics.topic('blobs', { codec: bytes })
      await blobs.publish(new Uint8Array(1_000_000 - 24))
      expect(await failureOf(blobs.publish(new Uint8Array(1_000_000 - 23)))).toMatchObject(tooLarge)
    }))

  test('a transaction reads 125 keys, and publishes no more than 16 MiB', () =>
    withTopics(async (topics) => {
      const reading = (count: number) =>
        topics.transaction((tx) => Promise.all(numbers(0, count).map((n) => tx.get(`${n}`))))
      await reading(125)
      expect(await failureOf(reading(126))).toMatchObject(tooLarge)
      const [blobs, data] = [topics.topic('blobs', { codec: bytes }), new Uint8Array(512 * 1024)]
      const publishing = topics.transaction((tx) => numbers(0, 32).forEach(() => tx.publish(blobs, data)))
      expect(await failureOf(publishing)).toMatchObject({ ...tooLarge, details: { limit: 16 * 1024 ** 2 } })
    }))

  test('a transaction whose keys keep changing runs 30 times', () =>
    withTopics(async (topics, app) => {
      let runs = 0
      const contended = topics.transaction(async (tx) => {
        await tx.get('key')
        await new TypedStore(app.store).put('key', ++runs)
      })
      expect([await failureOf(contended), runs]).toMatchObject([{ code: 'conflict' }, 30])
    }))
})

describe('an event store', () => {
  const types = { said: {} }
  const said = (data: unknown) => ({ type: 'said' as const, data })

  test('takes an append of just under 512 KiB', () =>
    withTopics(async (topics) => {
      const events = topics.events('talk', { types })
      const append = (length: number) => events.append('ann', [said(text(length))], { expectedVersion: 0 })
      expect(await failureOf(append(512 * 1024))).toMatchObject(tooLarge)
      expect(await append(512 * 1024 - 100)).toBe(1)
    }))

  test('knows the id of a command for 100 events', () =>
    withTopics(async (topics) => {
      const events = topics.events('talk', { types })
      const fold = { initial: () => 0, apply: () => 0 }
      const once = () => events.execute('ann', fold, () => [said(0)], { id: 'once' })
      await once()
      await events.append('ann', numbers(0, 99).map(said), { expectedVersion: 1 })
      expect(await once()).toBe(1)
      await events.append('ann', [said(0)], { expectedVersion: 100 })
      expect(await once()).toBe(102)
    }))

  test('lets a projection read 124 keys for one event, and write as many', () =>
    withTopics(async (topics, { world }) => {
      const events = topics.events('talk', { types })
      await events.append('ann', [said(124), said(125)], { expectedVersion: 0 })
      const projection = events.projection('wide', {
        async apply({ data }, state) {
          await Promise.all(numbers(0, data as number).map((n) => state.get(`read/${n}`)))
          for (const n of numbers(0, data as number)) state.put(`written/${n}`, n)
        },
      })
      const running = projection.start()
      await eventually(world, () => expect(running.failure).toMatchObject(tooLarge))
      expect((await events.readModel('wide').list()).items).toHaveLength(124)
    }))
})
