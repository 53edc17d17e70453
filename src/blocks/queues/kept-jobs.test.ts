// What a job keeps: its place when it is postponed, and its data when it completes.
import { expect, test } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { retryAfter } from '../../core/retries/retry-errors.ts'
import { operations } from './queue-operations.ts'
import { QueueService } from './queue-service.ts'
import { contextOf } from './safe-bed.test-support.ts'

const inOrder = { perKey: { concurrency: 1 }, attempts: 1 }

test('a postponed job uses no attempt, and keeps its place in its key', () =>
  simulate(async (app) => {
    const queues = new QueueService(app)
    const queue = queues.open<number>('updates', inOrder)
    await queue.addMany([1, 2, 3].map((data) => ({ data, id: `${data}`, key: 'ada' })))
    const ran: string[] = []
    let refusals = 2
    queue.process(({ data, attempt }) => {
      ran.push(`${data}#${attempt}`)
      if (data === 1 && refusals-- > 0) throw retryAfter('1s', 'busy', { counts: false })
    })
    await queue.drained()
    expect(ran).toEqual(['1#1', '1#1', '1#1', '2#1', '3#1'])
    expect((await queues.overview.job('updates', '1')).attempts).toBe(1)
  }))

test('jobs that a hold has postponed run first when it is lifted, and other delays stay', () =>
  simulate(async (app) => {
    const queue = new QueueService(app).open<number>('updates', inOrder)
    const ran: string[] = []
    queue.process(({ data, attempt }) => void ran.push(`${data}#${attempt}`))
    for (const key of ['ada', 'ben']) await queue.hold('10m', { key })
    await queue.addMany([
      { data: 1, key: 'ada' },
      { data: 2, key: 'ada' },
      { data: 8, key: 'ada', delay: '5m' },
      { data: 9, key: 'ben' },
    ])
    await sleep(app.world, 1_000)
    await queue.hold('20m', { key: 'ada' })
    await queue.liftHold({ key: 'ada' })
    await queue.add(3, { key: 'ada' })
    await sleep(app.world, 1_000)
    expect(ran).toEqual(['1#1', '2#1', '3#1'])
  }))

test.each([
  [{}, true],
  [{ data: false }, false],
  [{ max: 0 }, false],
] as const)('with results %o, a completed job keeps its key, and its data: %s', (results, isKept) =>
  simulate(async (app) => {
    const queue = new QueueService(app).open('mails', { results })
    queue.process(() => 'sent')
    await (await queue.add({ order: 'order-42' }, { id: 'a', key: 'café/7' })).result()
    await queue.add({ order: 'order-42' }, { id: 'b', key: 'café/7', delay: '1h' })
    await queue.cancel((await queue.add(0, { id: 'c', key: 'café/7', delay: '1h' })).id)
    const find = async (prefix: string, by: 'key' | 'data') =>
      (await operations.find.run(contextOf(app), { prefix, by, limit: 20 }, {})).map(
        ({ id, state }) => `${id} ${state}`,
      )
    expect(await find('café/7', 'key')).toEqual(['b delayed', 'a completed', 'c cancelled'])
    expect(await find('order-42', 'data')).toEqual(isKept ? ['b delayed', 'a completed'] : ['b delayed'])
  }),
)

test("a purge erases one key's completed jobs, and nothing else", () =>
  simulate(async (app) => {
    const { overview } = new QueueService(app)
    const queue = new QueueService(app).open('mails')
    queue.process(() => 'sent')
    for (const key of ['ada', 'ben']) await (await queue.add(`secret of ${key}`, { id: key, key })).result()
    await queue.add('later', { key: 'ada', delay: '1h' })
    expect(await overview.purge('mails', { state: 'completed', key: 'ada' })).toEqual(['ada'])
    const { kvs } = await app.store.range({ key: '/althing/queues/', end: '/althing/queues0' })
    expect(
      kvs
        .map(({ value }) => Buffer.from(value))
        .join()
        .match(/secret of \w+/g),
    ).toEqual(['secret of ben'])
    expect(await overview.list()).toMatchObject([{ delayed: 1 }])
  }))

test('a completed job keeps only the start of large data', () =>
  simulate(async (app) => {
    const queues = new QueueService(app)
    const queue = queues.open('mails')
    queue.process(() => 'sent')
    const job = await queue.add({ order: 'order-42', text: '😀'.repeat(100_000) })
    await job.result()
    const { data, header, result } = await queues.overview.job('mails', job.id)
    expect([data, header, result]).toMatchObject([
      expect.stringMatching(/^\{"order":"order-42".{16365}$/),
      { isTruncated: true },
      'sent',
    ])
  }))
