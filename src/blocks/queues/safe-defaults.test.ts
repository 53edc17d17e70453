import { describe, expect, test } from 'vitest'
import { type App, eventually, failureOf, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { retryAfter, reject } from '../../core/retries/retry-errors.ts'
import { ComputeService } from '../compute/compute-service.ts'
import { operations as cronOperations } from '../cron/cron-operations.ts'
import { CronService } from '../cron/cron.ts'
import { Policy } from '../resilience/policy.ts'
import { QueueService } from './queue-service.ts'
import { contextOf } from './safe-bed.test-support.ts'
import { ConfigService } from '../config/config.ts'
import { ResilienceService } from '../resilience/resilience-service.ts'
import { changeRate } from './queue-rates.ts'
import { putJson, recordIn } from '../../core/block/key-operations.ts'

const down = () => Promise.reject(new Error('down'))

/** A call that an open circuit breaker refuses for 20 s. */
async function refusedCall({ world }: App): Promise<() => Promise<string>> {
  const policy = new Policy(world, 'payments', { breaker: { failures: 1, openFor: '20s' } })
  await failureOf(policy.run(down))
  return () => policy.run(() => 'paid')
}

describe('by default', () => {
  test('a job has ten attempts across workers, and its own option wins', () =>
    simulate(async (app) => {
      const hints: unknown[] = []
      const logger = {
        log: (_: string, __: string, fields?: object) =>
          void (fields && 'hint' in fields && hints.push(fields)),
      }
      const queue = new QueueService({ ...app, world: { ...app.world, logger } }).open('mail', {
        backoff: { max: '1s' },
      })
      const first = await queue.addMany([{ data: 1 }, { data: 2, attempts: 2 }])
      for (const _ of first) await (await queue.receive())?.nack('down')
      await queue.close()
      const other = new QueueService(app)
      other.open('mail', { backoff: { max: '1s' } }).process(down)
      await queue.drained()
      expect((await queue.deadLetters()).map(({ attempts }) => attempts)).toEqual([2, 10])
      expect(hints).toHaveLength(1)
    }))

  test("a job outlasts a minute's outage", () =>
    simulate(async (app) => {
      const queue = new QueueService(app).open('mail')
      const upAtMs = app.world.clock.wallMs() + 60_000
      queue.process(() => app.world.clock.wallMs() > upAtMs || down())
      expect(await (await queue.add(1)).result().catch(() => false)).toBe(true)
    }))

  test('a job waits for a breaker, keeping its attempts and the order of its key', () =>
    simulate(async (app) => {
      const call = await refusedCall(app)
      const queues = new QueueService(app)
      const queue = queues.open<string>('pay', { attempts: 2, perKey: { concurrency: 1 } })
      const done: string[] = []
      await queue.addMany([
        { data: 'first', id: 'first', key: 'ada' },
        { data: 'free', key: 'ada' },
        { data: 'once', id: 'once', attempts: 1 },
      ])
      queue.process(async ({ data, attempt }) => {
        if (data !== 'free') await call()
        done.push(`${data} ${attempt}`)
      })
      await sleep(app.world, 5_000)
      expect(await queues.overview.job('pay', 'first')).toMatchObject({
        state: 'retrying',
        attempts: 0,
        failure: { message: expect.stringContaining('circuit breaker') },
      })
      await queue.drained()
      expect(done).toEqual(['first 1', 'free 1'])
    }))

  test("a worker's close waits, and that of the service never does", () =>
    simulate(async (app) => {
      const queues = new QueueService(app)
      const [slow, hung] = [queues.open('slow'), queues.open('hung')]
      const worker = slow.process(() => sleep(app.world, 3_000))
      hung.process(() => new Promise(() => {}))
      const [{ id }] = await Promise.all([slow.add(1), hung.add(1)])
      await sleep(app.world, 1_000)
      await worker.close()
      expect((await queues.overview.job('slow', id)).state).toBe('completed')
      await queues.close()
    }))

  test('a queue refuses lost values and unknown options', () =>
    simulate(async (app) => {
      const queue = new QueueService(app).open('mail')
      const calls = [
        () => queue.add({ amount: Number.NaN }),
        () => queue.add(1, { backoff: { frist: 1 } as never }),
        () => queue.cancel('x', { transaction: {} } as never),
      ]
      for (const call of calls)
        expect(
          await call().then(
            () => 'done',
            ({ code }) => code,
          ),
        ).toBe('invalid-argument')
    }))

  test('a policy passes reject and retryAfter on', () =>
    simulate(async (app) => {
      const resilience = new ResilienceService(app)
      const seen: string[] = []
      for (const error of [reject('bad'), retryAfter('1m', 'busy'), new Error('down')]) {
        const policy = resilience.policy(error.message, { attempts: 2, breaker: { failures: 2 } })
        const call = () => failureOf(policy.run(() => Promise.reject(error)))
        expect(await call()).toBe(error)
        await call()
        seen.push(`${policy.view.retries} ${policy.view.state}`)
      }
      expect(seen).toEqual(['0 closed', '0 open', '1 open'])
    }))

  test('a task waits for a breaker, obeys retryAfter and keeps its dates', () =>
    simulate(async (app) => {
      const nowMs = () => app.world.clock.wallMs()
      const tasks = {
        pay: await refusedCall(app),
        later: (atMs: number) => nowMs() >= atMs || Promise.reject(retryAfter('20s')),
        echo: (at: unknown) => [at instanceof Date, new Date(1)],
      }
      await new ComputeService(app).work({ tasks })
      const compute = new ComputeService(app)
      const runs = [
        compute.run('pay'),
        compute.run('later', nowMs() + 15_000),
        compute.run('echo', new Date(0)),
      ]
      expect(await Promise.all(runs.map((each) => each.catch(() => 'failed')))).toEqual([
        'paid',
        true,
        [true, new Date(1)],
      ])
    }))

  test('a cron run waits for a breaker, and is retried with attempts', () =>
    simulate(async (app) => {
      const cron = new CronService(app)
      await cron.schedule({ name: 'pay', schedule: '@yearly', attempts: 2, run: await refusedCall(app) })
      await cron.schedule({ name: 'fail', schedule: '@yearly', attempts: 3, run: down })
      await Promise.all([cron.runNow('pay'), cron.runNow('fail')])
      await sleep(app.world, 40_000)
      expect((await cron.history('pay'))[0]?.outcome).toBe('succeeded')
      expect(await cron.history('fail')).toHaveLength(3)
      expect((await cron.list())[1]?.definition.delivery).toBe('at-least-once')
      expect(await cronOperations.remove.run(contextOf(app), { name: 'fial' }, {}).catch(String)).toEqual(
        expect.stringContaining('did you mean "fail"'),
      )
    }))
})

test('a failed cron run is replayed with its id and time, and only until it succeeds', () =>
  simulate(async (app) => {
    const cron = new CronService(app)
    const runs: [string, number][] = []
    await cron.schedule({
      name: 'bill',
      every: '20s',
      run: ({ id, scheduledMs }) => runs.push([id, scheduledMs]) > 1 || down(),
    })
    await eventually(app.world, async () => expect(await cron.history('bill')).toHaveLength(1))
    const [id = ''] = runs[0] ?? []
    expect(await cron.replay('bill', id, { dryRun: true })).toMatchObject({ id, attempt: 2 })
    await sleep(app.world, 1_000)
    expect(runs).toHaveLength(1)
    await Promise.allSettled([cron.replay('bill', id), cron.replay('bill', id)])
    await sleep(app.world, 1_000)
    expect(runs).toEqual([runs[0], runs[0]])
    expect(await failureOf(cron.replay('bill', id))).toMatchObject({ code: 'conflict' })
    expect(await failureOf(cron.replay('bill', 'other'))).toMatchObject({ code: 'not-found' })
  }))

test('a job and a rate as 0.5.0 stored them keep their meaning', () =>
  simulate(async (app) => {
    const queues = new QueueService(app)
    const link = QueueService.worksOf(queues).links.to('pay')
    const note =
      '{"failure":{"reason":"failed","message":"open"},"isPatient":true,"refusedSinceMs":1,"uncounted":1}'
    const job = { id: 'old', body: '{"atMs":1,"replayedAtMs":2}\n7', attempts: 1, note }
    const meta = { 'rate/queue': '{"max":50,"perMs":1000}' }
    await link.run({
      commands: [
        { queue: 'pay', type: 'add', jobs: [job] },
        { queue: 'pay', type: 'configure', meta },
      ],
    })
    const call = await refusedCall(app)
    const attempts: number[] = []
    const queue = queues.open('pay', { backoff: { first: 1 } })
    queue.process(({ attempt }) => attempts.push(attempt) && call())
    // Its day of waiting is over, so each refusal counts.
    expect(await failureOf(queue.result('old'))).toMatchObject({ code: 'failed' })
    expect(attempts).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
    expect((await link.status()).limits.rate).toEqual({ max: 50, perMs: 1_000 })
  }))

test('a replayed job, a changed rate and a reset as 0.5.0 stored them keep their meaning', () =>
  simulate(async (app) => {
    const queues = new QueueService(app)
    const link = QueueService.worksOf(queues).links.to('pay')
    const queue = queues.open('pay')
    await queue.add(0, { id: 'child', after: ['parent'], afterAny: true })
    const parent = {
      id: 'parent',
      state: 'blocked',
      body: '{"atMs":1,"after":["x"],"firstOrder":0}\n7',
    } as const
    const meta = { 'rate/key': '{"max":9,"perMs":1000}', 'rate-in-code/key': '{"max":2,"perMs":1000}' }
    await link.run({
      commands: [
        { queue: 'pay', type: 'add', jobs: [parent] },
        { queue: 'pay', type: 'configure', meta },
      ],
    })
    await changeRate(link, 'key', { max: 0 }, {})
    expect((await link.status()).limits.perKey?.rate?.max).toBe(2)
    expect(await queue.receive({ timeout: '2s' })).toBeUndefined()
    const limit = new ResilienceService(app).limit('logins', { calls: 1, every: '24h' })
    limit.tryTake('ada')
    await new ConfigService(app).set(
      'resilience',
      { 'althing.resets': [{ name: 'logins', key: 'ada', atMs: 9e12 }] },
      { author: 'ada' },
    )
    await eventually(app.world, () => expect(limit.tryTake('ada')).toBe(0))
  }))

test('refused tasks and cron runs as 0.5.0 stored them keep their meaning', () =>
  simulate(async (app) => {
    const amend = async (key: string, fields: object): Promise<void> => {
      const { kvs } = await app.store.range({ key })
      await app.store.txn({ then: kvs.map((kv) => putJson(key, { ...recordIn<object>(kv), ...fields })) })
    }
    const call = await refusedCall(app)
    const [compute, cron] = [new ComputeService(app), new CronService(app)]
    const last = { reason: 'failed', message: 'open' }
    for (const [id, refusedSinceMs] of [
      ['fresh', app.world.clock.wallMs()],
      ['stale', 1],
    ] as const) {
      await compute.submit('pay', 0, { id })
      const retry = { failures: 1, uncounted: 1, last, atMs: 1, pauseMs: 0, workers: [], refusedSinceMs }
      await amend(`/althing/compute/live/tasks/${id}`, { waitsWhenRefused: true, keepsDates: true, retry })
      await cron.schedule({ name: id, schedule: '@yearly', attempts: 2, run: call })
      const run = { id, kind: 'manual', scheduledMs: 1, missed: 0, attempt: 2, uncounted: 1, refusedSinceMs }
      await amend(`/althing/cron/schedules/${id}`, { waiting: [run] })
    }
    await compute.work({ tasks: { pay: () => call().then(() => new Date(1)) } })
    await sleep(app.world, 40_000)
    const ends = async (id: string) => [
      await compute.result(id).catch(() => 'failed'),
      (await cron.history(id))[0]?.outcome,
    ]
    expect(await ends('fresh')).toEqual([new Date(1), 'succeeded'])
    expect(await ends('stale')).toEqual(['failed', 'failed'])
  }))

test('a timeout ends the wait for a result, and not the work', () =>
  simulate(async (app) => {
    const [queue, compute] = [new QueueService(app).open('mail'), new ComputeService(app)]
    const started = [await queue.add(1), await compute.submit('send')]
    for (const each of started)
      expect(await failureOf(each.result({ timeout: '1s' }))).toMatchObject({ code: 'timeout' })
    queue.process(() => 'sent')
    await compute.work({ tasks: { send: () => 'sent' } })
    for (const each of started) expect(await each.result({ timeout: '1m' })).toBe('sent')
  }))
