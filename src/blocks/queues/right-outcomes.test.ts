import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { type App, eventually, failureOf, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../../core/retries/retry-errors.ts'
import { Althing } from '../althing.ts'
import { QueueService } from './queue-service.ts'

const open = (app: App) => new QueueService({ ...app, ttl: '2s' })
const refusing = (): never => {
  throw reject('bad')
}

describe('a debounced id ends with its last data', () => {
  test.each([
    ['fails once', () => Promise.reject(new Error('down')), ['first', 'last']],
    ['is slow', ({ world }: App) => sleep(world, 5_000), ['first', 'last']],
    ['is a dead letter that someone replays', refusing, ['last']],
  ])('when the earlier job %s', (_, firstCall, expected) =>
    simulate(async (app) => {
      const queue = open(app).open<string>('index')
      const written: string[] = []
      let calls = 0
      queue.process(
        async ({ data }) => {
          if (calls++ === 0) await firstCall(app)
          written.push(data)
        },
        { concurrency: 2 },
      )
      await queue.debounce('page', 'first', { delay: 50 })
      await eventually(app.world, () => expect(calls).toBe(1))
      await queue.cancel((await queue.debounce('page', 'cancelled', { delay: 200 })).id)
      for (const edit of ['between', 'last']) {
        await queue.debounce('page', edit, { delay: 200 })
        await sleep(app.world, 100)
      }
      await queue.drained()
      await queue.replay()
      await queue.drained()
      expect(written).toEqual(expected)
    }),
  )
})

test.each(['process', 'processBatch'] as const)(
  '%s does not begin a job that it lost while it was frozen',
  (method) =>
    simulate(async (app, bed) => {
      const written: string[] = []
      const queue = open(app).open<string>('status', { perKey: { concurrency: 1 } })
      await queue.addMany(['pending', 'paid'].map((data) => ({ data, key: 'order' })))
      let isClaimed = false
      const frozen = bed.spawn('frozen', async (other) => {
        const check = async () => {
          isClaimed = true
          if (method === 'process') await sleep(other.world, 500)
          return true
        }
        const own = open(other).open('status', { schema: z.string().refine(check) })
        own[method](() => void written.push('late'), method === 'process' ? {} : ({ wait: 500 } as never))
      })
      await eventually(app.world, () => expect(isClaimed).toBe(true))
      frozen.pause()
      queue.process(({ data }) => void written.push(data))
      await queue.drained()
      frozen.resume()
      await sleep(app.world, 5_000)
      expect(written).toEqual(['pending', 'paid'])
    }),
)

describe("a worker's schema", () => {
  test.each([
    ['no schema', undefined],
    ['a looser one', z.object({ cents: z.unknown(), note: z.string().default('') })],
  ])('refuses bad data from a sender with %s', (_, schema) =>
    simulate(async (app) => {
      const queues = open(app)
      const own = queues.open('bills', { schema: z.object({ cents: z.number() }), attempts: 2 })
      own.process(({ data }) => data.cents + 500)
      const sender = queues.open<unknown>('bills', { schema })
      expect(await (await sender.add({ cents: 100 })).result()).toBe(600)
      await expect((await sender.add({ cents: '100' })).result()).rejects.toThrow('cents: Invalid input')
    }),
  )

  test('does not judge again what the same schema has accepted', () =>
    simulate(async (app) => {
      const { clock } = app.world
      const schema = () =>
        z.object({ sendAt: z.number().refine((ms) => ms > clock.wallMs()), hook: z.instanceof(URL) })
      open(app)
        .open<unknown>('mail', { schema: schema(), attempts: 1 })
        .process(() => 'sent')
      const data = { sendAt: clock.wallMs() + 1_000, hook: new URL('https://example.com/') }
      const job = await open(app).open('mail', { schema: schema() }).add(data, { delay: '2s' })
      expect(await job.result()).toBe('sent')
    }))

  test('does not convert the corrected data of a replay', () =>
    simulate(async (app) => {
      const queue = open(app).open<number>('bills', { schema: z.number().transform((euros) => euros * 100) })
      const charged: number[] = []
      queue.process(({ data }) => (data < 200 ? refusing() : void charged.push(data)))
      for (const sender of [queue, open(app).open<number>('bills')]) {
        const job = await sender.add(1)
        await failureOf(job.result())
        await queue.replay({ id: job.id, data: 500 })
        await queue.drained()
      }
      expect(charged).toEqual([500, 500])
    }))

  test('converts data exactly once, whoever sent them', () =>
    simulate(async (app) => {
      const queues = open(app)
      const own = queues.open<unknown>('bills', {
        schema: z.string().transform((euros) => Number(euros) * 100),
      })
      own.process(async ({ data, attempt, update }) => {
        if (attempt > 1) return data
        await update(data)
        throw new Error('again')
      })
      for (const sender of [own, queues.open('bills')])
        expect(await (await sender.add('3')).result()).toBe(300)
    }))
})

test('results beyond the first thousand are kept until the adder reads them', () =>
  simulate(async (app) => {
    const queue = open(app).open<number>('squares')
    const [first] = await queue.addMany(Array.from({ length: 1_100 }, (_, i) => ({ data: i + 2 })))
    queue.process(({ data }) => data ** 2, { concurrency: 200 })
    await queue.drained()
    await sleep(app.world, 12_000)
    expect(await first?.result()).toBe(4)
  }))

describe('after', () => {
  test('refuses a mistyped id, and a job that has failed and was dropped', () =>
    simulate(async (app) => {
      const queue = open(app).open('steps')
      queue.process(refusing)
      const failed = await queue.add(0)
      await failureOf(failed.result())
      await queue.dropDeadLetter(failed.id)
      for (const parent of ['mistyped', failed, failed.id])
        expect(await failureOf(queue.add(1, { after: [parent] }))).toMatchObject({ code: 'not-found' })
    }))

  test('fails a job from writes whose dependency never joined its transaction', () =>
    simulate(async (app) => {
      const queue = open(app).open('steps')
      queue.process(() => 'ran')
      const { id, then } = await queue.writes(0, { after: ['mistyped'] })
      await app.store.txn({ then })
      await expect(queue.result(id)).rejects.toThrow('a job that it depends on failed')
    }))

  test('fails a job whose dependency is dropped before a worker has looked', () =>
    simulate(async (app) => {
      const queue = open(app).open('steps')
      const [worker, failed] = [queue.process(refusing), await queue.add(0)]
      await failureOf(failed.result())
      await worker.close()
      const next = await queue.add(1, { after: [failed] })
      await queue.dropDeadLetter(failed.id)
      queue.process(() => 'ran')
      await expect(next.result()).rejects.toThrow('a job that it depends on failed')
    }))

  test('takes a completed job without a record, and one of the same call or transaction', () =>
    simulate(async (app) => {
      const queue = open(app).open('steps', { results: { max: 0 } })
      let runs = 0
      queue.process(() => void runs++)
      const done = await queue.add(0)
      await queue.drained()
      await queue.add(1, { after: [done] })
      await queue.addMany([
        { data: 2, id: 'a' },
        { data: 3, after: ['a'] },
      ])
      await Promise.all([
        queue.add(4, { id: 'b' }),
        queue.add(5, { id: 'bb', after: ['b'] }),
        queue.add(5, { after: ['bb'] }),
      ])
      const writes = [await queue.writes(6, { id: 'c' }), await queue.writes(7, { after: ['c'] })]
      await app.store.txn({ then: writes.flatMap(({ then }) => then) })
      await queue.drained()
      expect(runs).toBe(9)
    }))
})

test.each(['add', 'writes'] as const)(
  '%s with the id of a dead letter keeps the letter, which replays under that id',
  (method) =>
    simulate(async (app) => {
      const queue = open(app).open<string>('bills')
      const worker = queue.process(refusing)
      await failureOf((await queue.add('old', { id: 'bill 7', key: 'ada' })).result())
      await worker.close()
      const added = await queue[method]('new', { id: 'bill 7' })
      if ('compare' in added) await app.store.txn(added)
      expect(await queue.deadLetters()).toMatchObject([
        { id: expect.stringMatching(/^bill 7~\d+$/), key: 'ada', failure: { message: 'bad' } },
      ])
      const ran: string[] = []
      await queue.replay()
      queue.process(({ id, data }) => void ran.push(`${id} ${data}`))
      await queue.drained()
      expect(ran.sort()).toEqual(['bill 7 new', 'bill 7 old'])
    }),
)

test.each(['transactions/reminder', 'caches/users', 'mail/endings/audit'])(
  "the jobs of Althing's own queue %s cannot be cancelled, moved or deleted",
  (name) =>
    simulate(async (app) => {
      const queues = open(app)
      const [queue, { overview }] = [queues.open(name), queues]
      const { id } = await queue.add(0, { delay: '1h' })
      for (const call of [
        () => queue.cancel(id),
        () => queue.reschedule(id, { delay: 0 }),
        () => overview.purge(name, { state: 'delayed' }),
        () => overview.replay(name, { id, data: 1 }),
      ])
        await expect(call()).rejects.toThrow('keeps its state there')
      expect(await overview.list()).toMatchObject([{ name, delayed: 1 }])
      // A retired hook or cache leaves work that nothing else can end.
      const removal = overview.remove(name, { force: true })
      if (name.startsWith('transactions/')) await expect(removal).rejects.toThrow('keeps its state there')
      else expect(await removal.then(() => overview.list())).toEqual([])
    }),
)

test("a write-behind cache's dead letter can be dropped", () =>
  simulate(async (app) => {
    const queue = open(app).open('caches/users')
    queue.process(refusing)
    const job = await queue.add(0)
    await failureOf(job.result())
    expect([await queue.dropDeadLetter(job.id), await queue.deadLetters()]).toEqual([true, []])
  }))

test('a job with both delay and at waits for the later', () =>
  simulate(async (app) => {
    const queue = open(app).open('reminders')
    const nowMs = app.world.clock.wallMs()
    queue.process(() => Math.round((app.world.clock.wallMs() - nowMs) / 1_000), { concurrency: 2 })
    const jobs = await queue.addMany(
      [2, 9].map((seconds) => ({ data: 0, delay: '5s', at: new Date(nowMs + seconds * 1_000) })),
    )
    expect(await Promise.all(jobs.map((job) => job.result()))).toEqual([5, 9])
  }))

test('repeat refuses the option id', () =>
  simulate(async (app) => {
    const repeating = open(app).open('reports').repeat('nightly', 0, { every: '1d', id: 'x' })
    await expect(repeating).rejects.toMatchObject({ code: 'invalid-argument', details: { field: 'id' } })
  }))

describe("a user's worker on a queue with one of Althing's names", () => {
  const never = () => expect.unreachable()
  const blocks: Record<string, (althing: Althing) => Promise<() => unknown>> = {
    async 'transactions/order'({ workflows }) {
      await workflows.open('order').start(null, { id: '1' })
      return () => workflows.open('order', async () => 'done').result('1')
    },
    async 'mail/endings/audit'({ queues }) {
      const [mail, heard] = [queues.open('mail'), Promise.withResolvers<string>()]
      mail.process(() => 'done')
      await mail.add(0, { onEnd: 'audit' })
      return () => (mail.onEnd('audit', ({ result }) => heard.resolve(result as string)), heard.promise)
    },
    async 'caches/users'({ raw, world, caches }) {
      const [other, saved] = [new Althing(raw, world), Promise.withResolvers<string>()]
      const options = (save: (key: string, value: string) => unknown) =>
        ({ ttl: '1h', save, behind: true }) as const
      await other.queues.open('caches/users').pause()
      const cache = other.caches.open<string>('users', options(never))
      await cache.set('ada', 'done')
      await cache.close()
      await other.queues.open('caches/users').resume()
      return () => (
        caches.open<string>(
          'users',
          options((_, value) => saved.resolve(value)),
        ),
        saved.promise
      )
    },
  }

  test.each(Object.entries(blocks))('leaves the jobs of %s to their block, and stops', (name, begin) =>
    simulate(async ({ store, world }) => {
      const althing = new Althing(store, world)
      const [finish, taken] = [await begin(althing), [] as unknown[]]
      await althing.queues.open(name).process(({ data }) => taken.push(data)).closed
      expect([await finish(), taken]).toEqual(['done', []])
    }),
  )

  test("runs the user's own jobs", () =>
    simulate(async ({ store, world }) => {
      for (const name of Object.keys(blocks)) {
        const queue = new Althing(store, world).queues.open(name)
        queue.process(({ data }) => data)
        for (const data of ['reports/2027', { key: 'ada', path: '/tmp' }])
          expect(await (await queue.add(data)).result()).toEqual(data)
      }
    }))
})
