import { describe, expect, test } from 'vitest'
import { type App, eventually, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { messageType } from '../../core/messages/types/message-type.ts'
import { retryAfter } from './job-errors.ts'
import { QueueService } from './queue-service.ts'

const open = ({ store, world, accept }: App) => new QueueService({ store, world, accept, ttl: '1s' })

/** Of the simulated world, in which each step takes no time of its own. */
const secondsBetween = (fromMs: number, toMs: number) => Math.round((toMs - fromMs) / 1_000)

describe('adding', () => {
  test('an id suppresses others of the same while the job is there and for ten minutes, not longer', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<number>('mail')
      const first = await queue.add(1, { id: 'welcome ada' })
      expect((await queue.add(2, { id: 'welcome ada' })).isNew).toBe(false)
      queue.process(({ data }) => data)
      expect(await first.result()).toBe(1)
      await sleep(app.world, 590_000)
      expect((await queue.add(3, { id: 'welcome ada' })).isNew).toBe(false)
      await sleep(app.world, 20_000)
      const again = await queue.add(4, { id: 'welcome ada' })
      expect(again.isNew).toBe(true)
      expect(await again.result()).toBe(4)
    })
  })

  test('waits while the queue is full, and then fails and names the bound', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<number>('small', { maxJobs: 2, waitTimeout: '3s' })
      await queue.addMany([{ data: 1 }, { data: 2 }])
      const beganMs = app.world.clock.monotonicMs()
      await expect(queue.add(3)).rejects.toMatchObject({
        code: 'overloaded',
        message: 'queue small is full: 2 jobs, and 2 are allowed',
      })
      expect(secondsBetween(beganMs, app.world.clock.monotonicMs())).toBe(3)
      const waiting = queue.add(4)
      queue.process(() => {})
      expect((await waiting).isNew).toBe(true)
    })
  })

  test('a job starts after those it depends on; it fails with one that fails, unless it says otherwise', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<string>('steps', { attempts: 1 })
      const done: string[] = []
      const a = await queue.add('a', { delay: '5s' })
      const b = await queue.add('b', { after: [a] })
      const bad = await queue.add('bad')
      const with_ = await queue.add('with', { after: [bad, b] })
      const anyway = await queue.add('anyway', { after: [bad, b], afterAny: true })
      queue.process(({ data }) => {
        done.push(data)
        if (data === 'bad') throw new Error('no')
      })
      await anyway.result()
      await expect(with_.result()).rejects.toMatchObject({
        code: 'failed',
        details: { reason: 'dependency' },
      })
      expect(done).toEqual(['bad', 'a', 'b', 'anyway'])
    })
  })

  test('the writes of a job take part in a transaction of the caller', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<string>('mail')
      const order = { op: 'put', key: 'order/1', value: Buffer.from('paid') } as const
      const isNew = { target: 'version', key: 'order/1', op: '=', value: 0 } as const
      const write = async () => {
        const job = await queue.writes('thanks')
        return await app.store.txn({ compare: [isNew, ...job.compare], then: [order, ...job.then] })
      }
      expect((await write()).succeeded).toBe(true)
      expect((await write()).succeeded).toBe(false)
      expect(await queues.overview.list()).toMatchObject([{ name: 'mail', waiting: 1 }])
    })
  })

  test('a job repeats by a cron expression in its time zone, once for all processes, until it is stopped', async () => {
    await simulate(async (app, bed) => {
      await using queues = open(app)
      const queue = queues.open<string>('reports')
      const times: Date[] = []
      const work = async (each: App) => {
        const own = open(each).open<string>('reports')
        await own.repeat('hourly', 'report', { cron: '0 * * * *', timeZone: 'Asia/Kathmandu' })
        own.process(({ id }) => times.push(new Date(Number(id.split('@')[1]))))
      }
      await work(app)
      bed.spawn('other', work)
      const nextAtMs = (await queue.repeats())[0]?.nextAtMs ?? 0
      await sleep(app.world, nextAtMs - app.world.clock.wallMs() + 5_000)
      expect(times).toEqual([new Date(nextAtMs)])
      // The clocks of Nepal are 5:45 ahead.
      expect(times[0]?.getUTCMinutes()).toBe(15)
      await queue.repeat('often', 'report', { every: '10s' })
      await sleep(app.world, 60_500)
      expect(await queue.stopRepeating('often')).toBe(true)
      expect(await queue.stopRepeating('often')).toBe(false)
      await sleep(app.world, 60_000)
      expect(times).toHaveLength(7)
    })
  })

  test.each([
    [{ priority: 1.5 }, 'priority'],
    [{ delay: -1 }, 'delay'],
    [{ at: new Date('soon') }, 'at'],
    [{ attempts: 0 }, 'attempts'],
    [{ id: '' }, 'id'],
    [{ ttl: 'soon' }, 'ttl'],
  ])('%j is refused, and names the field', async (options, field) => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open('mail')
      await expect(queue.add(1, options as object)).rejects.toMatchObject({
        code: 'invalid-argument',
        details: { field },
      })
      await expect(queue.add({ amount: Number.NaN })).rejects.toThrow('data cannot be written as JSON')
      expect(await keysUnder(app.store, '/althing/queues/')).toEqual([])
    })
  })
})

describe('what does not fit', () => {
  test('is refused when it is added, or ends the job when it is a result; others go on', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<string>('large')
      queue.process(({ data }) => (data === 'much' ? 'x'.repeat(2_000_000) : data.length), { concurrency: 9 })
      await expect(queue.add('x'.repeat(1_100_000))).rejects.toMatchObject({
        code: 'too-large',
        message: expect.stringMatching(
          /^the data of a job has 11\d{5} bytes, but at most 1015808 are allowed$/,
        ),
      })
      await expect((await queue.add('much')).result()).rejects.toThrow('the result of a job')
      const jobs = await queue.addMany(Array.from({ length: 9 }, () => ({ data: 'x'.repeat(500_000) })))
      expect(await Promise.all(jobs.map((job) => job.result()))).toEqual(jobs.map(() => 500_000))
    })
  })
})

describe('working', () => {
  test('a handler tells its progress, changes the data for later attempts, and is begun once for all that', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<{ page: number }>('pages')
      const seen: unknown[] = []
      queue.process(async (job) => {
        seen.push([job.attempt, job.data.page])
        await job.progress(job.data.page)
        await job.update({ page: job.data.page + 1 })
        if (job.attempt < 3) throw new Error('more')
      })
      await (await queue.add({ page: 1 })).result()
      await sleep(app.world, 1_000)
      expect(seen).toEqual([1, 2, 3].map((n) => [n, n]))
    })
  })

  test('a handler that takes too long has failed, unless it has asked for more time', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<string>('slow', { attempts: 1 })
      const ends: unknown[] = []
      queue.process(
        async (job) => {
          if (job.data === 'patient') job.extend('10s')
          job.signal.addEventListener('abort', () => ends.push(job.data))
          await sleep(app.world, 8_000)
        },
        { timeout: '5s', concurrency: 2 },
      )
      const [patient, late] = await queue.addMany([{ data: 'patient' }, { data: 'late' }])
      await patient?.result()
      await expect(late?.result()).rejects.toMatchObject({ details: { reason: 'timeout' } })
      expect(ends).toEqual(['late'])
    })
  })

  test('an attempt counts, or does not, as the handler says; a ttl that is over ends the job', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<string>('calls', { attempts: 2 })
      const attempts: number[] = []
      const beganMs = app.world.clock.monotonicMs()
      queue.process(({ attempt }) => {
        attempts.push(attempt)
        if (attempts.length < 5) throw retryAfter('1m', 'closed', { counts: false })
        throw new Error('broken')
      })
      const job = await queue.add('x')
      await expect(job.result()).rejects.toThrow('broken')
      expect(attempts).toEqual([1, 1, 1, 1, 1, 2])
      expect(secondsBetween(beganMs, app.world.clock.monotonicMs())).toBeGreaterThanOrEqual(240)
      const old = await queue.add('old', { delay: '2s', ttl: '1s' })
      await expect(old.result()).rejects.toMatchObject({ details: { reason: 'expired' } })
      expect(attempts).toHaveLength(6)
    })
  })

  test('jobs that are received by hand end as one says, and late ends are refused', async () => {
    await simulate(async (app) => {
      await using queues = open(app)
      const queue = queues.open<string>('hand')
      expect(await queue.receive({ timeout: '1s' })).toBeUndefined()
      const [a, b, c] = await queue.addMany([{ data: 'a' }, { data: 'b' }, { data: 'c' }])
      const first = await queue.receive()
      const second = await queue.receive()
      const third = await queue.receive()
      expect([first?.data, second?.data, third?.data].toSorted()).toEqual(['a', 'b', 'c'])
      const of = (data: string) => [first, second, third].find((job) => job?.data === data)
      await of('a')?.ack('done')
      expect(await a?.result()).toBe('done')
      await of('b')?.reject(new Error('spam'))
      await expect(b?.result()).rejects.toThrow('spam')
      await of('c')?.nack('not now', { delay: '1m' })
      const again = await queue.receive()
      expect([again?.data, again?.attempt]).toEqual(['c', 2])
      expect(await queue.cancel(c?.id ?? '')).toBe(true)
      await expect(again?.ack()).rejects.toMatchObject({ code: 'stale-token' })
    })
  })

  test('a job that nobody asks for any more goes to others, and the attempt does not count', async () => {
    await simulate(async (app, bed) => {
      await using queues = open(app)
      const queue = queues.open<string>('hand')
      const asking = [queue.receive({ timeout: '1s' }), queue.receive({ timeout: '1s' })]
      expect(await Promise.all(asking)).toEqual([undefined, undefined])
      const got: number[] = []
      const jobs = await queue.addMany([{ data: 'a' }, { data: 'b' }])
      await sleep(app.world, 500)
      bed.spawn('other', async (other) => {
        open(other)
          .open('hand')
          .process(({ attempt }) => got.push(attempt), { concurrency: 2 })
      })
      await Promise.all(jobs.map((job) => job.result()))
      expect(got).toEqual([1, 1])
    })
  })

  test('data of a newer version wait for a program that reads them', async () => {
    await simulate(async (app, bed) => {
      await using queues = open(app)
      const placed1 = messageType<{ sum: number }>('order.placed')
      const placed2 = messageType<{ cents: number }>('order.placed', {
        version: 2,
        from: { 1: ({ sum }) => ({ cents: sum * 100 }) },
      })
      const seen: unknown[] = []
      const older = queues.open('orders', { type: placed1 })
      older.process(({ data }) => seen.push(data))
      await (await older.add({ sum: 1 })).result()
      bed.spawn('newer', async (other) => {
        const newer = open(other).open('orders', { type: placed2 })
        await newer.add({ cents: 250 })
        await sleep(other.world, 60_000)
        newer.process(({ data }) => seen.push(data))
      })
      await eventually(app.world, () => expect(seen).toHaveLength(1))
      await sleep(app.world, 200_000)
      expect(seen).toEqual([{ sum: 1 }, { cents: 250 }])
    })
  })
})
