// Situations from public bug reports of other queues.
import { expect, test } from 'vitest'
import { putJson } from '../block/key-operations.ts'
import { type App, eventually, simulate, sleep } from '../block/test-bed.test-support.ts'
import { reject } from '../../blocks/queues/job-errors.ts'
import { QueueService } from '../../blocks/queues/queue-service.ts'

const refused = { code: 'invalid-argument' }
const never = new Promise<never>(() => {})

function withQueues(body: (queues: QueueService, app: App) => Promise<void>, seed?: number): Promise<void> {
  return simulate((app) => body(new QueueService({ ...app, ttl: '10m' }), app), seed)
}

/** The code of the error, or what else has become of the call after five seconds. */
function endOf({ world }: App, call: Promise<unknown>): Promise<string> {
  const ended = call.then(
    () => 'resolved',
    (error: { code: string }) => error.code,
  )
  return Promise.race([ended, sleep(world, 5_000).then(() => 'waiting')])
}

function failIfBad({ data }: { readonly data: unknown }): unknown {
  if (data === 'bad') throw reject('bad')
  return data
}

// bull#2799
test.each(['queue', 'service'])('closing the %s ends waits', (what) =>
  withQueues(async (queues, app) => {
    const queue = queues.open('mails', { maxJobs: 1, waitTimeout: '1h' })
    const job = await queue.add(1, { delay: '1h' })
    const waits = [
      job.result(),
      queue.receive(),
      queue.receive({ timeout: '1m' }),
      queue.drained(),
      ...(what === 'service' ? [queue.add(2)] : []),
    ]
    const ends = waits.map((wait) => endOf(app, wait))
    await sleep(app.world, 500)
    await (what === 'queue' ? queue : queues).close()
    if (what === 'service')
      ends.push(...[queue.add(3), queue.pause(), job.result()].map((call) => endOf(app, call)))
    expect(await Promise.all(ends)).toEqual(ends.map(() => 'closed'))
    if (what === 'queue') expect(await queue.cancel(job.id)).toBeTruthy()
    else expect(() => queue.process(() => {})).toThrow(/closed/)
  }),
)

test('a signal ends each wait with aborted', () =>
  withQueues(async (queues, app) => {
    const queue = queues.open('mails', { maxJobs: 1, waitTimeout: '1h' })
    const worker = queue.process(() => never)
    await queue.add(1)
    await eventually(app.world, () => expect(worker.active).toBe(1))
    const caller = new AbortController()
    const { signal } = caller
    const waits = [
      queue.receive({ signal, timeout: '1m' }),
      queue.add(2, { signal }),
      queue.drained({ signal }),
      worker.drain({ signal }),
    ]
    const ends = waits.map((wait) => endOf(app, wait))
    await sleep(app.world, 500)
    caller.abort()
    expect(await Promise.all(ends)).toEqual(ends.map(() => 'aborted'))
  }))

// bullmq#2341
test('removing a job ends the wait for its result', () =>
  withQueues(async (queues, app) => {
    const end = endOf(app, (await queues.open('mails').add(1)).result())
    await queues.overview.purge('mails', { state: 'waiting' })
    expect(await end).toBe('aborted')
  }))

// bullmq#3620
test.each([
  ['fails', 'later'],
  ['fails', 'earlier'],
  ['is cancelled', 'later'],
  ['is cancelled', 'earlier'],
  ['is cancelled', 'while nobody works'],
])('a job never starts after one that %s %s', (how, when) =>
  withQueues(async (queues, app) => {
    const queue = queues.open('steps')
    const seen: unknown[] = []
    const work = () => queue.process((job) => seen.push(failIfBad(job)), { concurrency: 5 })
    if (when !== 'while nobody works') work()
    const first = await queue.add('bad', { delay: '2s' })
    const end = () => endOf(app, how === 'fails' ? first.result() : queue.cancel(first.id))
    if (when === 'earlier') await end()
    const second = await queue.add('second', { after: [first], id: 'b' })
    const third = await queue.add('third', { after: [second], id: 'a' })
    const cleanup = await queue.add('cleanup', { after: [first], afterAny: true })
    await end()
    if (when === 'while nobody works') work()
    await expect(third.result()).rejects.toMatchObject({ details: { reason: 'dependency' } })
    await cleanup.result()
    expect(seen).toEqual(['cleanup'])
  }),
)

test('a chain keeps its order whatever its ids, also when it is replayed', () =>
  withQueues(async (queues, app) => {
    const queue = queues.open('steps')
    await queue.add('bad', { id: 'c' })
    await queue.add(2, { id: 'b', after: ['c'] })
    await queue.add(3, { id: 'a', after: ['b'] })
    const failing = queue.process(failIfBad, { concurrency: 5 })
    expect(await endOf(app, queue.result('a'))).toBe('failed')
    await failing.drain()
    const seen: string[] = []
    queue.process(({ id }) => seen.push(id), { concurrency: 5 })
    await queue.replay()
    await queue.drained()
    expect(seen).toEqual(['c', 'b', 'a'])
  }))

// bull#2236
test('a job with the id of a dead one runs, and the dead letter stays', () =>
  withQueues(async (queues) => {
    const queue = queues.open('mails')
    queue.process(failIfBad)
    await expect((await queue.add('bad', { id: 'ada' })).result()).rejects.toThrow(/bad/)
    expect(await (await queue.add('good', { id: 'ada', delay: '1s' })).result()).toBe('good')
    expect(await queue.deadLetters()).toMatchObject([{ id: expect.stringMatching(/^ada~/) }])
  }))

// bull#1828
test('an id that is used again keeps its result and refuses duplicates for the full time', () =>
  withQueues(async (queues, { world }) => {
    const queue = queues.open('mails', { keepFor: '620s' })
    queue.process(failIfBad)
    await queue.add(1, { id: 'ada' })
    await sleep(world, 610_000)
    await queue.add(2, { id: 'ada' })
    await sleep(world, 20_000)
    expect(await queue.result('ada')).toBe(2)
    expect((await queue.add(3, { id: 'ada' })).isNew).toBe(false)
  }))

// bullmq#3349
test.each([1, 2])('workers that drain cost no job an attempt (seed %i)', (seed) =>
  withQueues(async (queues, { world }) => {
    const queue = queues.open('mails', { attempts: 1 })
    await queue.addMany(Array.from({ length: 60 }, (_, data) => ({ data })))
    queue.process(() => sleep(world, 500))
    await sleep(world, 200)
    for (let ms = 0; ms < 20; ms++) {
      const worker = queue.process(() => {})
      await sleep(world, ms)
      await worker.drain()
    }
    queue.process(() => {}, { concurrency: 60 })
    await queue.drained()
    expect(await queue.replay({ dryRun: true })).toEqual([])
  }, seed),
)

// bullmq#834
test('a job that fails while its worker drains keeps its own error', () =>
  withQueues(async (queues, { world }) => {
    const queue = queues.open('mails')
    const worker = queue.process((job) => sleep(world, 2_000).then(() => failIfBad(job)))
    const job = await queue.add('bad')
    await eventually(world, () => expect(worker.active).toBe(1))
    await worker.drain()
    await expect(job.result()).rejects.toMatchObject({ details: { reason: 'rejected' } })
  }))

test("the service's close ends a drain that waits for a stuck handler", () =>
  withQueues(async (queues, app) => {
    const queue = queues.open('mails')
    const worker = queue.process(() => never)
    await queue.add(1)
    await eventually(app.world, () => expect(worker.active).toBe(1))
    const end = endOf(app, worker.drain())
    await queues.close()
    expect(await end).toBe('resolved')
  }))

// pg-boss#864
test('a repeat that could never add its job is refused', () =>
  withQueues(async (queues) => {
    const queue = queues.open('mails')
    await expect(queue.repeat('a', 1, { cron: '0 * * * *', timeZone: 'Europe/Berln' })).rejects.toMatchObject(
      refused,
    )
    await expect(queue.repeat('a'.repeat(250), 1, { every: '1s' })).rejects.toMatchObject(refused)
    await expect(queue.repeat('a', 'x'.repeat(1_040_000), { every: '1s' })).rejects.toMatchObject({
      code: 'too-large',
    })
  }))

// bullmq#2184
test('wrong arguments are refused at once', () =>
  withQueues(async (queues) => {
    const queue = queues.open('mails')
    expect(() => queue.process(() => {}, { concurrency: NaN })).toThrow(/concurrency/)
    await expect(queue.process(() => {}).setConcurrency(NaN)).rejects.toMatchObject(refused)
    expect(() => queue.process(5 as never)).toThrow(/handler/)
    for (const options of [{ at: '2030-01-01' }, { after: 'a' }])
      await expect(queue.add(1, options as never)).rejects.toMatchObject(refused)
  }))

// bullmq#1222
test('a bulk that is larger than a reply of the store is done at the first attempt', () =>
  withQueues(async (queues) => {
    const queue = queues.open('scans')
    const jobs = await queue.addMany(Array.from({ length: 10 }, () => ({ data: 'x'.repeat(1_000_000) })))
    queue.process(({ attempt }) => attempt, { concurrency: 10 })
    for (const job of jobs) expect(await job.result()).toBe(1)
  }))

test('a job whose writes the store refuses is dead after its attempts', () =>
  withQueues(async (queues) => {
    const queue = queues.open('mails', { attempts: 2 })
    const endless = Promise.withResolvers<void>()
    queue.process((job) => {
      if (job.attempt > 2) endless.resolve()
      job.atEnd([putJson('sent', 1), putJson('sent', 2)])
    })
    const end = Promise.race([(await queue.add(1)).result(), endless.promise])
    await expect(end).rejects.toMatchObject({ code: 'failed', details: { attempts: 2 } })
  }))

test('a handler can take the functions out of its job', () =>
  withQueues(async (queues) => {
    const queue = queues.open('mails')
    queue.process(({ data, progress }) => progress(50).then(() => data))
    expect(await (await queue.add(1)).result()).toBe(1)
  }))
