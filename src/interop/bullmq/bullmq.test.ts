import { EventEmitter, once } from 'node:events'
import { readFileSync } from 'node:fs'
import * as theirs from 'bullmq'
import { describe, expect, test, vi } from 'vitest'
import { seedsUpTo } from '../../../test/levels/level.ts'
import { type App, eventually, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { Althing } from '../../blocks/althing.ts'
import { encodeRecord } from '../../blocks/queues/job-record.ts'
import * as ours from './index.ts'

const { FlowProducer, Queue, QueueEvents, Worker } = ours

const open = ({ store, world }: App): Althing => new Althing(store, world)

const classes = {
  Queue: { ours: Queue, theirs: theirs.Queue, file: 'queue' },
  Worker: { ours: Worker, theirs: theirs.Worker, file: 'worker' },
  QueueEvents: { ours: QueueEvents, theirs: theirs.QueueEvents, file: 'queue-events' },
  FlowProducer: { ours: FlowProducer, theirs: theirs.FlowProducer, file: 'flow-producer' },
  Job: { ours: ours.Job, theirs: theirs.Job, file: 'job' },
} as const

/** Methods that programs may call: those that the declarations of BullMQ do not keep for itself. */
function publicMethods({ theirs, file }: (typeof classes)[keyof typeof classes]): readonly string[] {
  const declarations = ['queue-base', 'queue-getters', file]
    .map((each) => readFileSync(`node_modules/bullmq/dist/esm/classes/${each}.d.ts`, 'utf8'))
    .join('\n')
  const hidden = [...declarations.matchAll(/(?:private|protected) (?:get )?(\w+)/g)].map(([, name]) => name)
  const methods: string[] = []
  let type = theirs.prototype as object
  while (type !== Object.prototype && type !== EventEmitter.prototype) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(type)))
      if (typeof value === 'function' && !hidden.includes(name)) methods.push(name)
    type = Object.getPrototypeOf(type) as object
  }
  return methods
}

describe('what BullMQ has', () => {
  test.each(Object.entries(classes))('is there on %s, or is refused by its name', (_, each) => {
    const known = each.ours.prototype as object
    const methods = publicMethods(each)
    expect(methods.length).toBeGreaterThan(3)
    expect(methods.filter((method) => !(method in known))).toEqual([])
  })

  test('refuses bad input before anything changes', async () => {
    const connection = 'memory:'
    expect(() => new Worker('q', './missing.js', { connection })).toThrow(/missing.js does not exist/)
    await using queue = new Queue('q', { connection })
    expect(() => (queue as unknown as theirs.Queue).trimEvents(1)).toThrow(/Queue.trimEvents\(\)/)
    const add = (opts: object) =>
      expect(
        queue.addBulk([
          { name: 'good', data: {} },
          { name: 'n', data: {}, opts },
        ]),
      ).rejects
    await add({ repeat: { every: 5 } }).toThrow(/repeat of a job; use queue.upsertJobScheduler\(\)/)
    await add({ jobId: '12' }).toMatchObject({ code: 'invalid-argument', details: { field: 'jobId' } })
    await add({ priority: -1 }).toMatchObject({ code: 'invalid-argument', details: { field: 'priority' } })
    await add({ sizeLimit: 1 }).toMatchObject({ code: 'too-large' })
    await add({ parent: { id: 'none', queue: 'bull:q' } }).toThrow(/parent job bull:q:none/)
    await queue.add('n', {}, { lifo: false, deduplication: undefined } as object)
    expect(await queue.count()).toBe(1)
  })

  test('says what a connection may be', () => {
    const withConnection = (connection: unknown) => expect(() => new Queue('q', { connection } as never))
    withConnection(undefined).toThrow(/connection.*file:\.\/data/)
    withConnection({ host: 'redis', sentinels: [] }).toThrow(/the option sentinels of connection/)
    withConnection({ duplicate: () => {} }).toThrow(/a client of Redis/)
  })
})

describe('a job whose worker dies', () => {
  test('is done again once, although it has one attempt, and is then given up', async () => {
    await simulate(async (app, bed) => {
      const althing = open(app)
      const queue = new Queue('risky', { connection: althing })
      const deaths: string[] = []
      const crashes = (name: string) =>
        bed.spawn(name, async (other) => {
          const processor = async () => {
            deaths.push(name)
            await sleep(other.world, 3_600_000)
          }
          await new Worker('risky', processor, { connection: open(other), autorun: false }).run()
        })
      const added = await queue.add('n', 1)
      for (const name of ['first', 'second']) {
        const process = crashes(name)
        await eventually(app.world, () => expect(deaths.at(-1)).toBe(name))
        process.crash()
      }
      const done: number[] = []
      const worker = new Worker('risky', async ({ data }) => done.push(data), { connection: althing })
      await eventually(app.world, async () => expect(await added.getState()).toBe('failed'))
      await queue.add('n', 2)
      await eventually(app.world, () => expect(done).toEqual([2]))
      await worker.close()
      await queue.close()
    })
  })

  test.each([1, 2, 3, 4, 5, 6])(
    'lets the parent of a job that it has just ended go on (seed %i)',
    async (seed) => {
      await simulate(async (app, bed) => {
        const althing = open(app)
        const flows = new FlowProducer({ connection: althing })
        const { job, children } = await flows.add({
          ...{ name: 'p', queueName: 'parents' },
          children: [{ name: 'c', queueName: 'children' }],
        })
        const ended = once(new QueueEvents('children', { connection: althing }), 'completed')
        const process = bed.spawn('other', async (other) => {
          await new Worker('children', async () => 7, { connection: open(other), autorun: false }).run()
        })
        await ended
        process.crash()
        const results: unknown[] = []
        const processor = async (parent: ours.Job) => results.push(await parent.getChildrenValues())
        const worker = new Worker('parents', processor, { connection: althing })
        await eventually(app.world, () =>
          expect(results).toEqual([{ [`bull:children:${children?.[0]?.job.id}`]: 7 }]),
        )
        await eventually(app.world, async () => expect(await job.getState()).toBe('completed'))
        await worker.close()
        await flows.close()
      }, seed)
    },
  )
})

test('a worker that is closed before it has begun takes no job', () =>
  simulate(async (app) => {
    const connection = open(app)
    await new Worker('idle', async () => {}, { connection }).close()
    const job = await new Queue('idle', { connection }).add('n', 1)
    await sleep(app.world, 5_000)
    expect(await job.getState()).toBe('waiting')
  }))

test('obliterate ends the schedulers too', () =>
  simulate(async (app) => {
    const queue = new Queue('ticks', { connection: open(app) })
    await queue.upsertJobScheduler('tick', { every: 1_000 })
    await queue.obliterate()
    expect(await queue.getJobSchedulersCount()).toBe(0)
  }))

test('a parent whose child is at work is not removed, and says so', () =>
  simulate(async (app) => {
    const connection = open(app)
    const leaf = { name: 'n', queueName: 'flow' }
    const { job } = await new FlowProducer({ connection }).add({ ...leaf, children: [leaf] })
    await new Worker('flow', null, { connection }).getNextJob('token')
    await expect(job.remove()).rejects.toThrow('locked by another worker')
  }))

test('a job with the deduplication id of another is not added until that id is free', () =>
  simulate(async (app) => {
    const queue = new Queue('once', { connection: open(app) })
    const add = () => queue.add('n', 1, { deduplication: { id: 'a', ttl: 5_000 } })
    const first = await add()
    expect((await add()).id).toBe(first.id)
    expect(await queue.getWaitingCount()).toBe(1)
    await sleep(app.world, 6_000)
    expect((await add()).id).not.toBe(first.id)
    expect(await queue.getWaitingCount()).toBe(2)
  }))

test.each([true, 1])(
  'with removeOnComplete: %s, jobs leave no logs, results or ids behind',
  (removeOnComplete) =>
    simulate(async (app) => {
      const connection = open(app)
      const queue = new Queue('tidy', { connection })
      const leaf = { name: 'n', queueName: 'tidy', opts: { removeOnComplete } }
      await new FlowProducer({ connection }).add({ ...leaf, children: [leaf] })
      for (const deduplication of [{ id: 'a' }, { id: 'b', ttl: 1_000 }])
        await queue.add('logs', 1, { removeOnComplete, deduplication })
      await queue.add('waits', 1, { delay: 3_600_000, deduplication: { id: 'open' } })
      await queue.add('n', 1, {
        removeOnComplete,
        deduplication: { id: 'young', ttl: 3_600_000 },
        delay: 5_000,
      })
      const worker = new Worker('tidy', async (job) => job.name === 'logs' && (await job.log('row')), {
        connection,
      })
      await sleep(app.world, 45_000)
      await worker.close()
      const left = await keysUnder(app.store, '/althing/bullmq/tidy/')
      expect(left).toEqual(['open', 'young'].map((id) => `/althing/bullmq/tidy/duplicates/${id}`))
    }),
)

describe('a parent starts', () => {
  const node = (name: string, opts: ours.JobsOptions = {}, children: ours.FlowJob[] = []): ours.FlowJob => ({
    name,
    queueName: 'work',
    opts,
    children,
  })
  const childOf = ({ children }: ours.JobNode): ours.Job => children?.[0]?.job as ours.Job
  const untilIn = ({ world }: App, job: ours.Job, state: string) =>
    eventually(world, async () => expect(await job.getState()).toBe(state))
  const failsOnce = async ({ name, attemptsMade }: ours.Job) => {
    if (name === 'bad' && attemptsMade === 0) throw new Error('down')
  }

  test('when its last child is removed or trimmed, and not while a failed one is kept', () =>
    simulate(async (app) => {
      const connection = open(app)
      const flows = new FlowProducer({ connection })
      const add = (child: ours.FlowJob) => flows.add(node('parent', {}, [child]))
      const [removed, orphaned] = [await add(node('child')), await add(node('child'))]
      await childOf(removed).remove()
      await orphaned.job.remove({ removeChildren: false })
      const gone = await add(node('bad', { removeOnFail: true }))
      const [trimmed, kept] = [await add(node('bad')), await add(node('bad', { removeOnFail: 1 }))]
      await using _ = new Worker('work', failsOnce, { connection })
      for (const job of [removed.job, childOf(orphaned), gone.job, trimmed.job])
        await untilIn(app, job, 'completed')
      expect(await kept.job.getState()).toBe('waiting-children')
    }))

  test('again when it is retried after the child that failed it', () =>
    simulate(async (app) => {
      const connection = open(app)
      const flow = await new FlowProducer({ connection }).add(
        node('parent', {}, [node('bad', { failParentOnFailure: true })]),
      )
      await using _ = new Worker('work', failsOnce, { connection })
      await untilIn(app, flow.job, 'failed')
      for (const job of [childOf(flow), flow.job]) {
        await job.retry()
        await untilIn(app, job, 'completed')
      }
    }))

  test.each(seedsUpTo(1, 2))(
    'once, with every result, when its flow is sent twice and workers race and die (seed %i)',
    (seed) =>
      simulate(async (app, bed) => {
        const connection = open(app)
        const flow = {
          ...node('parent', { jobId: 'order' }, Array(30).fill(node('child'))),
          queueName: 'orders',
        }
        const flows = new FlowProducer({ connection })
        const [{ job }] = [await flows.add(flow), await flows.add(flow)]
        const seen: number[] = []
        const count = async (parent: ours.Job) =>
          seen.push(Object.keys(await parent.getChildrenValues()).length)
        await using _ = new Worker('orders', count, { connection })
        let begun = 0
        const [victim] = ['a', 'b', 'c'].map((name) =>
          bed.spawn(name, (other) => {
            const work = () => sleep(other.world, 500 + begun++)
            return new Worker('work', work, { connection: open(other), concurrency: 4, autorun: false }).run()
          }),
        )
        await eventually(app.world, () => expect(begun).toBeGreaterThan(20))
        victim?.crash()
        await untilIn(app, job, 'completed')
        expect(seen).toEqual([60])
      }, seed),
  )

  test('again after the children that its processor has added, without using an attempt', () =>
    simulate(async (app) => {
      const connection = open(app)
      const queue = new Queue('work', { connection })
      const processor: ours.Processor = async (job, token = '') => {
        const parent = { id: job.id, queue: job.queueQualifiedName }
        if (job.name === 'parent' && job.attemptsStarted === 1) await queue.add('child', {}, { parent })
        if (await job.moveToWaitingChildren(token)) throw new ours.WaitingChildrenError()
        return [job.name, ...Object.values(await job.getChildrenValues())]
      }
      await using _ = new Worker('work', processor, { connection })
      await untilIn(app, await queue.add('parent', {}), 'completed')
      expect(await queue.getJob('1')).toMatchObject({ returnvalue: ['parent', ['child']], attemptsMade: 1 })
    }))
})

test('a scheduler has one job, however many processes set it up and however long the queue is paused', () =>
  simulate(async (app) => {
    const queue = new Queue('ticks', { connection: open(app) })
    await using _ = new Worker('ticks', async () => {}, { connection: open(app) })
    await queue.pause()
    await Promise.all(
      [1, 2, 3].map(() =>
        new Queue('ticks', { connection: open(app) }).upsertJobScheduler('t', { every: 200, limit: 3 }),
      ),
    )
    await sleep(app.world, 4_000)
    expect(await queue.count()).toBe(1)
    await queue.resume()
    await sleep(app.world, 4_000)
    expect([await queue.count(), await queue.getCompletedCount()]).toEqual([0, 3])
  }))

test('a pattern is in the time zone of the process', () => {
  const local = { ...Intl.DateTimeFormat().resolvedOptions(), timeZone: 'America/New_York' }
  using _ = vi.spyOn(Intl.DateTimeFormat.prototype, 'resolvedOptions').mockReturnValueOnce(local)
  expect(ours.getNextMillis(0, { pattern: '0 9 * * *' })).toBe(14 * 3_600_000)
})

test('trimming holds back no events, and a global concurrency is both kept and used', () =>
  simulate(async (app) => {
    const connection = open(app)
    const queue = new Queue('mails', { connection, defaultJobOptions: { removeOnComplete: 5 } })
    await queue.setGlobalConcurrency(4)
    await queue.addBulk(Array(80).fill({ name: 'n', data: {} }))
    const seen = { begun: 0, active: 0, events: 0, lagMax: 0, activeMax: 0 }
    const send = async () => {
      seen.lagMax = Math.max(seen.lagMax, ++seen.begun - seen.events)
      seen.activeMax = Math.max(seen.activeMax, ++seen.active)
      await sleep(app.world, 5)
      seen.active -= 1
    }
    await using _ = new Worker('mails', send, { connection, concurrency: 10 }).on(
      'completed',
      () => seen.events++,
    )
    await eventually(app.world, () => expect(seen).toMatchObject({ events: 80, activeMax: 4 }))
    expect(seen.lagMax).toBeLessThan(40)
    expect(await queue.getCompletedCount()).toBe(5)
  }))

test('a worker that has lost a job cannot change it, and the token of its successor works in any process', () =>
  simulate(async (app) => {
    const queue = new Queue('held', { connection: open(app) })
    await queue.add('n', 'given')
    const stale = await new Worker('held', null, { connection: open(app), lockDuration: 1_000 }).getNextJob(
      'a',
    )
    await new Worker('held', null, { connection: open(app) }).getNextJob('b')
    await expect(stale?.updateData('stale')).rejects.toThrow('Lock mismatch')
    await expect(stale?.moveToCompleted('stale', 'b')).rejects.toThrow('Lock mismatch')
    const job = await queue.getJob('1')
    await expect(job?.moveToCompleted('stale', 'a')).rejects.toThrow('Lock mismatch')
    await job?.moveToCompleted('fresh', 'b')
    expect(await queue.getJob('1')).toMatchObject({ data: 'given', returnvalue: 'fresh', stalledCounter: 1 })
  }))

test('a worker runs native jobs, also those that wait for others', () =>
  simulate(async (app) => {
    const connection = open(app)
    const native = connection.queues.open('mixed')
    const last = await native.add(2, { after: [await native.add(1, { delay: '2s' })] })
    const ran: unknown[] = []
    await using _ = new Worker('mixed', async ({ data }) => ran.push(data), { connection })
    expect([await last.result(), ran]).toEqual([2, [1, 2]])
  }))

test('completed jobs and schedulers of version 0.1.0 are converted', () =>
  simulate(async (app) => {
    const header = { atMs: 1, type: 'n', bullmq: { opts: {}, scheduler: 'daily' } }
    const records = {
      'bullmq/old/ended/a': { header, attemptsMade: 2, returnvalue: 7, finishedOn: 5 },
      'bullmq/old/order/000000000000005/a': {},
      'queues/old/done/a': { status: 'completed', atMs: 5, untilMs: 2 ** 50 },
      'queues/old/repeats/daily': { cron: '0 9 * * *', lastMs: 0, job: header },
    }
    for (const [key, record] of Object.entries(records))
      await app.store.txn({
        then: [{ op: 'put', key: `/althing/${key}`, value: encodeRecord(record, '"data"') }],
      })
    const queue = new Queue('old', { connection: open(app) })
    expect(await queue.getCompleted()).toMatchObject([
      { id: 'a', data: 'data', returnvalue: 7, attemptsMade: 2, finishedOn: 5 },
    ])
    expect(await queue.getJobSchedulers()).toMatchObject([{ key: 'daily', tz: 'UTC', next: 9 * 3_600_000 }])
    expect(await queue.count()).toBe(1)
    expect(await keysUnder(app.store, '/althing/bullmq/')).toEqual(['/althing/bullmq/old/schedulers/daily'])
    for (const tz of [undefined, undefined, 'Asia/Tokyo']) {
      await queue.upsertJobScheduler('daily', { pattern: '0 9 * * *', tz })
      expect(await queue.getJobSchedulers()).toMatchObject([{ tz: tz ?? 'UTC' }])
    }
  }))

test("BullMQ's own FlowProducer reads a flow, as Bull Board has it do", async () => {
  const connection = 'memory:'
  await using flows = new FlowProducer({ connection })
  const leaf = { name: 'child', queueName: 'board' }
  const { job } = await flows.add({ ...leaf, name: 'parent', children: [leaf] })
  const reader = new theirs.FlowProducer({ connection: {} }, () => flows.getBackend())
  const { children } = await reader.getFlow({ queueName: 'board', id: job.id })
  expect([children?.[0]?.job.name, await children?.[0]?.job.getState()]).toEqual(['child', 'waiting'])
})
