import { describe, expect, test } from 'vitest'
import { isAbsent, putJson } from '../../core/block/key-operations.ts'
import {
  type App,
  eventually,
  keysUnder,
  overriding,
  sleep,
  withBed,
} from '../../core/block/test-bed.test-support.ts'
import type { Delivery } from './delivery.ts'
import { QueueService } from './queue-service.ts'
import { reject } from './job-errors.ts'

/** A busy machine loses short leases, so only a worker that is meant to die has one. */
const open = ({ store, world, accept }: App, ttl = '1m') => new QueueService({ store, world, accept, ttl })

describe('a queue', () => {
  test('has each job done once, and gives its result to who waits for it', async () => {
    await withBed(async (app) => {
      await using queues = open(app)
      const queue = queues.open<number>('numbers')
      const seen: number[] = []
      queue.process(({ data }) => {
        seen.push(data)
        return data * 2
      })
      const jobs = await queue.addMany([1, 2, 3].map((data) => ({ data })))
      expect(await Promise.all(jobs.map((job) => job.result()))).toEqual([2, 4, 6])
      expect(seen).toEqual([1, 2, 3])
    })
  })

  test('who waits for a result gets it, though another who waited has given up', async () => {
    await withBed(async (app) => {
      await using queues = open(app)
      const queue = queues.open<number>('numbers')
      const job = await queue.add(1, { delay: '2s' })
      const impatient = new AbortController()
      const gaveUp = expect(job.result({ signal: impatient.signal })).rejects.toMatchObject({
        code: 'aborted',
      })
      const waiting = job.result()
      impatient.abort()
      await gaveUp
      queue.process(({ data }) => data)
      expect(await waiting).toBe(1)
    })
  })

  test('reads each job only a few times when many results are awaited', async () => {
    await withBed(async (app) => {
      let reads = 0
      const store = overriding(app.store, {
        txn: (request, options) => {
          if (request.then?.every(({ op }) => op === 'range') === true) reads += 1
          return app.store.txn(request, options)
        },
      })
      await using queues = open({ ...app, store })
      const queue = queues.open<number>('numbers')
      const jobs = await queue.addMany(Array.from({ length: 50 }, (_, data) => ({ data, delay: '1s' })))
      queue.process(() => {}, { concurrency: 50 })
      await Promise.all(jobs.map((job) => job.result()))
      expect(reads).toBeLessThan(50 * 6)
    })
  })

  test('delivers a failed job again after a pause, and keeps it with the dead after three times', async () => {
    await withBed(async (app) => {
      await using queues = open(app)
      const queue = queues.open<string>('mail', { attempts: 3 })
      const attempts: string[] = []
      queue.process(({ data, attempt }) => {
        attempts.push(`${data}${attempt}`)
        if (data === 'b') throw reject('no such address')
        if (data === 'c' && attempt === 2) return 'late'
        throw new Error('no connection')
      })
      const [a, b, c] = await queue.addMany([{ data: 'a' }, { data: 'b' }, { data: 'c' }])
      expect(await c?.result()).toBe('late')
      await expect(a?.result()).rejects.toThrow('no connection')
      await expect(b?.result()).rejects.toThrow('no such address')
      expect(attempts.toSorted()).toEqual(['a1', 'a2', 'a3', 'b1', 'c1', 'c2'])
    })
  })

  test('of a dead worker the jobs go to others', async () => {
    await withBed(async (app, bed) => {
      await using queues = open(app)
      const queue = queues.open<string>('work')
      const runs: string[] = []
      bed.spawn('other', async (other) => {
        open(other, '3s')
          .open('work')
          .process(async ({ attempt }) => {
            runs.push(`other ${attempt}`)
            await sleep(other.world, 600_000)
          })
      })
      const job = await queue.add('x')
      await eventually(app.world, () => expect(runs).toEqual(['other 1']))
      queue.process(({ attempt }) => {
        runs.push(`here ${attempt}`)
      })
      bed.process('other').crash()
      await job.result()
      expect(runs).toEqual(['other 1', 'here 2'])
    })
  })

  test('keeps the order of a key, also over failures, while others go on', async () => {
    await withBed(async (app) => {
      await using queues = open(app)
      const queue = queues.open<number>('orders', { perKey: { concurrency: 1 } })
      const done: string[] = []
      const handler = async ({ data, key, attempt }: Delivery<number>) => {
        await sleep(app.world, 10)
        if (data === 1 && key === 'a' && attempt === 1) throw new Error('once')
        if (data === 1 && key === 'a') await eventually(app.world, () => expect(done).toContain('b3'))
        done.push(`${key}${data}`)
      }
      queue.process(handler, { concurrency: 10 })
      const jobs = await queue.addMany(['a', 'b'].flatMap((key) => [1, 2, 3].map((data) => ({ data, key }))))
      await Promise.all(jobs.map((job) => job.result()))
      expect(done).toEqual(['b1', 'b2', 'b3', 'a1', 'a2', 'a3'])
    })
  })

  test('starts a delayed job not before its time, and a cancelled one never', async () => {
    await withBed(async (app) => {
      await using queues = open(app)
      const queue = queues.open<string>('later')
      const { clock } = app.world
      const started = new Map<string, number>()
      const beginMs = clock.monotonicMs()
      const [late, never, now] = await queue.addMany([
        { data: 'late', delay: '1s' },
        { data: 'never', delay: '500ms' },
        { data: 'now' },
      ])
      expect(await queue.cancel(never?.id as string)).toBe(true)
      await expect(never?.result()).rejects.toThrow('cancelled')
      queue.process(({ data }) => void started.set(data, clock.monotonicMs()))
      await Promise.all([late?.result(), now?.result()])
      expect([...started.keys()].sort()).toEqual(['late', 'now'])
      expect((started.get('late') ?? 0) - beginMs).toBeGreaterThan(998)
    })
  })

  test('by several workers has each job done once', async () => {
    await withBed(async (app, bed) => {
      await using queues = open(app)
      const queue = queues.open<number>('shared')
      const done: number[] = []
      const work = async (program: App) => {
        open(program)
          .open<number>('shared')
          .process(({ data }) => void done.push(data), { concurrency: 5 })
      }
      for (const name of ['a', 'b', 'c']) bed.spawn(name, work)
      const numbers = Array.from({ length: 200 }, (_, i) => i)
      const jobs = await queue.addMany(numbers.map((data) => ({ data })))
      await Promise.all(jobs.map((job) => job.result()))
      expect(done.toSorted((a, b) => a - b)).toEqual(numbers)
    })
  })
})

test('atEnd takes 125 operations and conditions, also beside a key, a large result and a dependent', () =>
  withBed(async (app) => {
    await using queues = new QueueService(app)
    const queue = queues.open<string>('wide', { perKey: { concurrency: 1 }, attempts: 1 })
    const first = await queue.add('x'.repeat(100_000), { key: 'k' })
    const jobs = [first, await queue.add('a', { key: 'k' }), await queue.add('b', { after: [first] })]
    queue.process(async ({ id, data, atEnd }) => {
      const keys = Array.from({ length: 125 }, (_, i) => `wide/${id}/${i}`)
      while ((await keysUnder(app.store, '/althing/queues/wide/after/due/new/')).length > 0)
        await sleep(app.world, 10)
      atEnd(
        keys.map((key) => putJson(key, 1)),
        keys.map(isAbsent),
      )
      return data
    })
    expect(await Promise.all(jobs.map((job) => job.result()))).toEqual(['x'.repeat(100_000), 'a', 'b'])
    expect(await keysUnder(app.store, 'wide/')).toHaveLength(375)
  }))
