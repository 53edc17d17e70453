import { describe, expect, test } from 'vitest'
import {
  type App,
  aborted,
  eventually,
  keysUnder,
  simulate,
  sleep,
} from '../../core/block/test-bed.test-support.ts'
import type { BatchJob } from './job-batches.ts'
import { QueueService } from './queue-service.ts'

const open = (app: App) => new QueueService({ ...app, ttl: '2s' })
const numbers = (count: number) => Array.from({ length: count }, (_, data) => ({ data }))

function secondsSince({ world: { clock } }: App): () => number {
  const startMs = clock.monotonicMs()
  return () => Math.floor((clock.monotonicMs() - startMs) / 1_000)
}

describe('debounce', () => {
  test.each([
    [undefined, ['5@11']],
    ['5s', ['2@5', '5@10']],
  ])('waits for a quiet time, or for maxDelay %s', (maxDelay, expected) =>
    simulate(async (app) => {
      const [queue, seconds, ran] = [open(app).open<number>('index'), secondsSince(app), [] as string[]]
      queue.process(({ data }) => void ran.push(`${data}@${seconds()}`))
      for (let n = 0; n < 6; n++) {
        await queue.debounce('page', n, { delay: '2s', maxDelay })
        await sleep(app.world, 1_800)
      }
      await queue.drained()
      expect(ran).toEqual(expected)
      await eventually(
        app.world,
        async () => expect(await keysUnder(app.store, '/althing/queues/index/duplicates/')).toEqual([]),
        60_000,
      )
    }),
  )

  test('a job in a backlog keeps its place, and a call after its start or cancellation adds another', () =>
    simulate(async (app) => {
      const queue = open(app).open<string>('index')
      const first = await queue.debounce('page', 'old', { delay: 0 })
      await queue.add('plain')
      expect(await queue.debounce('page', 'new', { delay: '1h' })).toMatchObject({
        id: first.id,
        isNew: false,
      })
      expect((await queue.debounce('page', 'other key', { delay: 0, key: 'b', priority: -1 })).isNew).toBe(
        true,
      )
      const ran: string[] = []
      queue.process(async ({ data }) => {
        if (ran.push(data) > 1) return
        await queue.cancel((await queue.debounce('page', 'cancelled', { delay: '1h' })).id)
        await queue.debounce('page', 'last', { delay: '1s' })
      })
      await queue.drained()
      expect(ran).toEqual(['new', 'plain', 'other key', 'last'])
    }))

  test('leaves nothing of a queue that is removed', () =>
    simulate(async (app) => {
      const queues = open(app)
      await queues.open('index').debounce('page', 1, { delay: '1h' })
      await queues.overview.remove('index', { force: true })
      expect(await queues.overview.list()).toEqual([])
    }))

  test('obeys a fence and maxJobs, and refuses bad options before it stores anything', () =>
    simulate(async (app) => {
      const queue = open(app).open('index', { maxJobs: 1, waitTimeout: 10 })
      for (const options of [
        undefined,
        {},
        { delay: '5s', maxDelay: '1s' },
        { delay: 1, after: ['a'] },
        { delay: 1, transaction: {} },
      ])
        await expect(queue.debounce('a', 1, options as never)).rejects.toMatchObject({
          code: 'invalid-argument',
        })
      await expect(queue.debounce('', 1, { delay: 1 })).rejects.toMatchObject({ code: 'invalid-argument' })
      const stale = () => queue.debounce('a', 1, { delay: 1, fence: { key: 'gone', token: 1 } })
      await expect(stale()).rejects.toMatchObject({ code: 'stale-token' })
      for (const isNew of [true, false])
        expect(await queue.debounce('a', 1, { delay: '1h' })).toMatchObject({ isNew })
      await expect(stale()).rejects.toMatchObject({ code: 'stale-token' })
      await expect(queue.debounce('b', 1, { delay: 1 })).rejects.toMatchObject({ code: 'overloaded' })
    }))
})

describe('a handler of batches', () => {
  test('gets full batches at once and the rest after wait, and a drain does not wait', () =>
    simulate(async (app) => {
      const [queue, seconds, ran] = [open(app).open('rows'), secondsSince(app), [] as string[]]
      await queue.addMany(numbers(25))
      const worker = queue.processBatch((jobs) => ran.push(`${jobs.length}@${seconds()}`), {
        size: 10,
        wait: '5s',
      })
      await queue.drained()
      const last = await queue.add(0)
      await sleep(app.world, 1_000)
      await worker.close()
      expect(ran).toEqual(['10@0', '10@0', '5@5', '1@6'])
      expect(await last.result()).toBeUndefined()
    }))

  test('holds no job that it cannot start, and takes its concurrency in batches', () =>
    simulate(async (app) => {
      const queue = open(app).open('rows')
      await queue.add(0)
      const sizes: number[] = []
      const worker = queue.processBatch((jobs, { signal }) => sizes.push(jobs.length) && aborted(signal), {
        size: 10,
      })
      await sleep(app.world, 1_000)
      await queue.addMany(numbers(30))
      await sleep(app.world, 1_000)
      expect([sizes, worker.active]).toEqual([[1], 1])
      await worker.setConcurrency(3)
      await sleep(app.world, 1_000)
      expect([sizes, worker.active]).toEqual([[1, 10, 10], 21])
    }))

  test('fails as a whole at its timeout, which starts with the batch, and frees its place', () =>
    simulate(async (app) => {
      const [queue, seconds] = [open(app).open('rows', { attempts: 1 }), secondsSince(app)]
      const hung = await queue.addMany(numbers(2))
      let abortedAt: number | undefined
      queue.processBatch(
        async (jobs, { signal }) => {
          if (jobs.length === 1) return
          await aborted(signal)
          abortedAt = seconds()
          await new Promise(() => {})
        },
        { wait: '3s', timeout: '4s' },
      )
      for (const job of hung)
        await expect(job.result()).rejects.toMatchObject({ details: { reason: 'timeout' } })
      expect(abortedAt).toBe(7)
      await (await queue.add(2)).result()
    }))

  test('leaves out a job that is cancelled before it starts, and fails with a failed response', () =>
    simulate(async (app) => {
      const queue = open(app).open<number>('rows')
      const [first, second] = await queue.addMany(numbers(2))
      const ran: number[][] = []
      queue.processBatch(
        (jobs) => new Response('', { status: ran.push(jobs.map(({ data }) => data)) > 1 ? 200 : 503 }),
        { wait: '5s' },
      )
      await sleep(app.world, 1_000)
      await queue.cancel(first?.id ?? '')
      await second?.result()
      expect(ran).toEqual([[1], [1]])
    }))

  test('goes to another worker after a crash, and only that one takes effect', () =>
    simulate(async (app, bed) => {
      const queue = open(app).open('rows')
      await queue.addMany(numbers(5))
      const write = (jobs: BatchJob[]): void => {
        for (const job of jobs)
          job.atEnd([{ op: 'put', key: `effects/${job.id}/${job.attempt}`, value: new Uint8Array() }])
      }
      const doomed = bed.spawn('doomed', async (other) => {
        open(other)
          .open('rows')
          .processBatch((jobs) => new Promise(() => write(jobs)))
      })
      await sleep(app.world, 1_000)
      doomed.crash()
      queue.processBatch(write)
      await queue.drained()
      expect((await keysUnder(app.store, 'effects/')).map((key) => key.at(-1)).join('')).toBe('22222')
    }))

  test('loses only the job that crashes its process', () =>
    simulate(async (app, bed) => {
      const queues = open(app)
      await queues.open('rows').addMany(numbers(5))
      for (let life = 0; life < 3; life++) {
        let hasPoison = false
        const worker = bed.spawn(`worker-${life}`, async (other) => {
          open(other)
            .open('rows')
            .processBatch(
              (jobs) => (hasPoison = jobs.some(({ data }) => data === 2)) && new Promise(() => {}),
              { wait: '5s' },
            )
        })
        await eventually(app.world, () => expect(hasPoison).toBe(true), 120_000)
        worker.crash()
      }
      queues.open('rows').processBatch(() => {})
      await queues.open('rows').drained()
      expect(await queues.overview.list()).toMatchObject([{ dead: 1 }])
    }))

  test.each([
    { size: 0 },
    { size: 1_001 },
    { size: 1_000, concurrency: 11 },
    { wait: 'soon' },
    { wait: '1s', timeout: '1s' },
    { prefetch: 1 },
  ])('refuses %o', (options) =>
    simulate(async (app) => {
      expect(() =>
        open(app)
          .open('rows')
          .processBatch(() => {}, options),
      ).toThrow(expect.objectContaining({ code: 'invalid-argument' }))
    }),
  )
})
