// Situations from BullMQ's public bug reports.
import { expect, test } from 'vitest'
import { Althing } from '../../blocks/althing.ts'
import { QueueService } from '../../blocks/queues/queue-service.ts'
import { type App, eventually, simulate, sleep, TestBed } from '../../core/block/test-bed.test-support.ts'
import { DelayedError, FlowProducer, type Job, Queue, Worker } from './index.ts'

function opened({ store, world }: App) {
  const connection = new Althing(store, world)
  return { world, connection, queue: new Queue('q', { connection }) }
}

// bullmq#3289
test('a job that never ends does not stop a rate-limited worker', () =>
  simulate(async (app) => {
    const { world, connection, queue } = opened(app)
    await queue.addBulk(Array.from({ length: 12 }, (_, data) => ({ name: 'n', data })))
    const processor = ({ data }: Job) => (data === 0 ? new Promise(() => {}) : sleep(world, 1))
    const worker = new Worker('q', processor, {
      connection,
      concurrency: 5,
      limiter: { max: 2, duration: 100 },
    })
    await eventually(world, async () => expect(await queue.getCompletedCount()).toBe(11))
    await worker.close(true)
  }))

test("a worker without a limiter leaves another's in force, until that one has closed", () =>
  simulate(async (app) => {
    const { world, connection, queue } = opened(app)
    const limited = new Worker('q', async () => {}, { connection, limiter: { max: 1, duration: 3_600_000 } })
    await sleep(world, 500)
    const free = new Worker('q', async () => {}, { connection })
    await sleep(world, 500)
    await queue.addBulk([1, 2, 3].map((data) => ({ name: 'n', data })))
    await sleep(world, 2_000)
    expect(await queue.getCompletedCount()).toBe(1)
    await limited.close()
    await eventually(world, async () => expect(await queue.getCompletedCount()).toBe(3))
    await free.close()
  }))

test("BullMQ's calls cannot empty the queue of a workflow", () =>
  simulate(async (app) => {
    const { connection } = opened(app)
    const { id } = await connection.queues.open('transactions/order').add(0)
    const queue = new Queue('transactions/order', { connection })
    for (const call of [() => queue.drain(), () => queue.obliterate(), () => queue.remove(id)])
      await expect(call()).rejects.toThrow('keeps its state there')
  }))

test("a Worker leaves a workflow's jobs alone", () =>
  simulate(async (app) => {
    const { connection } = opened(app)
    await connection.workflows.open('order').start(null, { id: '1' })
    const worker = new Worker('transactions/order', async () => {}, { connection })
    expect(String(await new Promise((resolve) => worker.on('error', resolve)))).toContain(
      'keeps its jobs there',
    )
    expect(await connection.workflows.open('order', async () => 'done').result('1')).toBe('done')
    await worker.close()
  }))

test('a native worker leaves completed jobs to BullMQ, until a day after its last worker', async () => {
  const bed = new TestBed(1)
  let isDone = false
  bed.spawn('app', async (app) => {
    const { world, connection, queue } = opened(app)
    const worker = new Worker('q', async () => {}, { connection })
    await queue.add('n', 0)
    await eventually(world, async () => expect(await queue.getCompletedCount()).toBe(1))
    await worker.close()
    const countAfter = async (ms: number) => {
      await sleep(world, ms)
      await using _ = connection.queues.open('q').process(() => {})
      await sleep(world, 15_000)
      return await queue.getCompletedCount()
    }
    expect(await countAfter(3_700_000)).toBe(1)
    // The stored form of a mark that is over a day old.
    const meta = { 'bullmq-worker': String(Math.floor(world.clock.wallMs()) - 86_400_000) }
    const link = QueueService.worksOf(connection.queues).links.to('q')
    await link.run({ commands: [{ queue: link.queue, type: 'configure', meta }] })
    expect(await countAfter(0)).toBe(0)
    isDone = true
  })
  await bed.simulation.runUntil(() => isDone, { limitMs: 7_200_000 })
})

// bullmq#4163
test('a worker closes although its jobs keep delaying themselves', () =>
  simulate(async (app) => {
    const { world, connection, queue } = opened(app)
    await queue.addBulk([1, 2, 3].map((data) => ({ name: 'n', data })))
    let runs = 0
    const processor = async (job: Job, token?: string) => {
      runs += 1
      await sleep(world, 10)
      await job.moveToDelayed(world.clock.wallMs() + 1, token)
      throw new DelayedError()
    }
    const worker = new Worker('q', processor, { connection })
    await eventually(world, () => expect(runs).toBeGreaterThan(6))
    const before = runs
    await worker.close()
    expect([runs, await queue.count()]).toEqual([before, 3])
  }))

// bullmq#1915
test('a rate-limited job keeps its place among those of its priority', () =>
  simulate(async (app) => {
    const { world, connection, queue } = opened(app)
    for (const name of ['first', 'second']) await queue.add(name, {}, { priority: 10 })
    const names: string[] = []
    const processor = async ({ name }: Job) => {
      if (names.push(name) > 2) return
      await queue.rateLimit(100)
      throw Worker.RateLimitError()
    }
    const worker = new Worker('q', processor, { connection, limiter: { max: 10, duration: 100 } })
    await eventually(world, () => expect(names).toEqual(['first', 'first', 'first', 'second']))
    await worker.close()
  }))

// bullmq#3232
test('removing a failed job does not free the deduplication id of its successor', () =>
  simulate(async (app) => {
    const { world, connection, queue } = opened(app)
    const add = (delay: number) => queue.add('n', {}, { deduplication: { id: 'd' }, delay })
    const worker = new Worker('q', () => Promise.reject(new Error('no')), { connection })
    const failed = await add(0)
    await eventually(world, async () => expect(await failed.getState()).toBe('failed'))
    const successor = await add(60_000)
    await failed.remove()
    expect([(await add(60_000)).id, await queue.getDelayedCount()]).toEqual([successor.id, 1])
    await worker.close()
  }))

// bullmq#2876
test('a scheduler that is upserted while it runs neither multiplies nor stops', () =>
  simulate(async (app) => {
    const { world, connection, queue } = opened(app)
    let runs = 0
    const worker = new Worker('q', () => sleep(world, 30 + 40 * (runs++ % 4)), {
      connection,
      concurrency: 4,
    })
    for (let i = 0; i < 60; i++) {
      await queue.upsertJobScheduler('s', { every: 100 })
      await sleep(world, 7)
      expect(await queue.count()).toBeLessThanOrEqual(1)
    }
    const before = runs
    await sleep(world, 2_000)
    expect(Math.abs(runs - before - 20)).toBeLessThanOrEqual(1)
    await worker.close()
  }))

// bullmq#1099
test('a flow that is added again after its child was removed still completes', () =>
  simulate(async (app) => {
    const { world, connection, queue } = opened(app)
    const children = [{ name: 'c', queueName: 'children', opts: { jobId: 'c', removeOnComplete: true } }]
    const add = () =>
      new FlowProducer({ connection }).add({ name: 'p', queueName: 'q', opts: { jobId: 'p' }, children })
    const work = (name: string) => new Worker(name, async () => 1, { connection })
    await add()
    const first = work('children')
    await eventually(world, async () => expect(await queue.getJobState('p')).toBe('waiting'))
    await first.close()
    await add()
    const workers = [work('q')]
    await sleep(world, 1_000)
    workers.push(work('children'))
    await eventually(world, async () => expect(await queue.getJobState('p')).toBe('completed'))
    for (const worker of workers) await worker.close()
  }))
