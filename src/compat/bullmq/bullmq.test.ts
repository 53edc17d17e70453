import { EventEmitter } from 'node:events'
import { readFileSync } from 'node:fs'
import * as theirs from 'bullmq'
import { describe, expect, test } from 'vitest'
import { type App, eventually, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { queueEvents } from '../../blocks/queues/queue-events.ts'
import { Althing } from '../../blocks/althing.ts'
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

async function untilCompleted({ raw }: Althing, queue: string): Promise<void> {
  for await (const { type } of queueEvents(raw, queue)) if (type === 'completed') return
}

describe('what BullMQ has', () => {
  test.each(Object.entries(classes))('is there on %s, or is refused by its name', (_, each) => {
    const known = each.ours.prototype as object
    const methods = publicMethods(each)
    expect(methods.length).toBeGreaterThan(3)
    expect(methods.filter((method) => !(method in known))).toEqual([])
  })

  test('is refused by its name where it is lacking', async () => {
    const connection = 'memory:'
    const lackingWith = (make: () => unknown) => expect(make)
    lackingWith(() => new Queue('q', { connection, prefix: 'x' } as never)).toThrow(
      /the option prefix of Queue/,
    )
    lackingWith(() => new Worker('q', null, { connection, lockDuration: 5 } as never)).toThrow(
      /the option lockDuration of Worker; leave it out/,
    )
    lackingWith(() => new Worker('q', './processor.js' as never, { connection })).toThrow(/a file of its own/)
    lackingWith(() =>
      new QueueEvents('q', { connection, autorun: false }).on('deduplicated', () => {}),
    ).toThrow(/the event deduplicated/)
    await using queue = new Queue('q', { connection })
    lackingWith(() => (queue as unknown as theirs.Queue).getMetrics('completed')).toThrow(
      /Queue.getMetrics\(\)/,
    )
    const add = (opts: object) => expect(queue.add('n', {}, opts)).rejects
    await add({ lifo: true }).toThrow(/the option lifo of a job/)
    await add({ repeat: { every: 5 } }).toThrow(/repeat of a job; use queue.upsertJobScheduler\(\)/)
    await add({ deduplication: { id: 'x', replace: true } }).toThrow(/the option replace of deduplication/)
    await add({ jobId: '12' }).toThrow(/jobId .*whole number/)
    await add({ priority: -1 }).toThrow(/priority/)
    await add({ sizeLimit: 1 }).toThrow(/sizeLimit is 1/)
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
        const ended = untilCompleted(althing, 'children')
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
    await expect(job.remove()).rejects.toThrow('at work')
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
      await sleep(app.world, 35_000)
      await worker.close()
      const left = await keysUnder(app.store, '/althing/bullmq/tidy/')
      expect(left.filter((key) => !/\/(ended|order)\//.test(key))).toEqual(
        ['open', 'young'].map((id) => `/althing/bullmq/tidy/duplicates/${id}`),
      )
    }),
)
