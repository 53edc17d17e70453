import { describe, expect, test } from 'vitest'
import { eventually, failureOf, sleep, withBed } from '../../core/block/test-bed.test-support.ts'
import { operations } from './queue-operations.ts'
import { QueueService } from './queue-service.ts'
import { contextOf } from './safe-bed.test-support.ts'

describe('an operator', () => {
  test('replays jobs in any order, and none starts early', () =>
    withBed(async (app) => {
      const queues = new QueueService(app)
      const queue = queues.open('chain')
      const at = new Date(Math.ceil(app.world.clock.wallMs()) + 3_600_000)
      const jobs = [
        { id: 'a' },
        { id: 'b', after: ['a'] },
        { id: 'c', after: ['b'] },
        { id: 'late', after: ['a'], at },
      ]
      for (const options of jobs) await queue.add(0, options)
      const { addedAtMs } = await queues.overview.job('chain', 'a')
      await (await queue.receive())?.reject('bug')
      await queue.drained()
      await queue.close()
      const dead: string[] = []
      for await (const { id } of queue.deadLetters({ limit: 1 })) dead.push(id)
      expect(dead.toSorted()).toEqual(['a', 'b', 'c', 'late'])
      for (const id of dead.toReversed()) expect(await queue.replayDeadLetter(id)).toBe(true)
      expect([await queue.replayDeadLetter('a'), await queue.dropDeadLetter('z')]).toEqual([false, false])
      expect((await queues.overview.job('chain', 'a')).addedAtMs).toBe(addedAtMs)
      const ran: string[] = []
      queue.process(({ id }) => sleep(app.world, id === 'a' ? 300 : 0).then(() => ran.push(id)), {
        concurrency: 4,
      })
      await queue.result('c')
      expect(ran).toEqual(['a', 'b', 'c'])
      expect(await queues.overview.job('chain', 'late')).toMatchObject({
        state: 'delayed',
        notBeforeMs: at.getTime(),
      })
      await queues.close()
    }))

  test('finds a job in any queue by its id, and sees what it waits for', () =>
    withBed(async (app) => {
      const queues = new QueueService(app)
      await queues.open('mail').addMany(['größe/1', 'größe/12', 'other'].map((id) => ({ id, data: 0 })))
      await queues.open('sms').add(0, { id: 'größe/1', after: ['a b'], afterAny: true })
      await queues.open('mail').cancel('größe/1')
      expect(
        await operations.find.run(contextOf(app), { prefix: 'größe/1', by: 'id', limit: 20 }, {}),
      ).toEqual([
        { name: 'mail', id: 'größe/1', state: 'cancelled' },
        { name: 'sms', id: 'größe/1', state: 'waiting' },
        { name: 'mail', id: 'größe/12', state: 'waiting' },
      ])
      const { after } = await operations.job.run(contextOf(app), { name: 'sms', id: 'größe/1' }, {})
      expect(after).toEqual([{ kind: 'job', name: 'sms', id: 'a b' }])
      await queues.close()
    }))

  test("resets one key's rate, and no other's", () =>
    withBed(async (app) => {
      const queues = new QueueService(app)
      const queue = queues.open<string>('mail', { perKey: { rate: { max: 1, per: '1h' } } })
      const add = (key: string, id: string) => queue.add(id, { key, id })
      queue.process(() => {})
      for (const key of ['ben', 'zoë/1']) {
        await (await add(key, `${key} first`)).result()
        await add(key, `${key} second`)
      }
      await (await add('cy', 'last')).result()
      await operations.resetLimit.run(contextOf(app), { name: 'mail', key: 'zoë/1' }, {})
      await queue.result('zoë/1 second')
      expect((await queues.overview.job('mail', 'ben second')).state).toBe('waiting')
      await queues.close()
    }))

  test("changes a queue's rate beyond the next deploy, restores it and resets it", () =>
    withBed(async (app) => {
      const [queues, context] = [new QueueService(app), contextOf(app)]
      let starts = 0
      const deploy = (max: number) =>
        queues.open('mail', { rate: { max, per: '1h' } }).process(() => starts++)
      const limit = (name: string, max: number) =>
        operations.limit.run(context, { name, max, per: undefined, perKey: undefined }, {})
      const reaches = (count: number, shown: object) =>
        eventually(app.world, async () => {
          expect(await operations.limits.run(context, {}, {})).toMatchObject([shown])
          expect(starts).toBe(count)
        })
      await queues.open('mail').addMany(Array.from({ length: 20 }, (_, data) => ({ data })))
      const old = deploy(1)
      await reaches(1, { max: 1, isChanged: false })
      await limit('mail', 5)
      await reaches(5, { max: 5, isChanged: true })
      deploy(2)
      await old.close()
      await reaches(5, { max: 5, isChanged: true, inCode: { max: 2 } })
      await limit('mail', 0)
      await eventually(app.world, async () =>
        expect(await queues.overview.list()).toMatchObject([{ active: 0 }]),
      )
      await operations.resetLimit.run(context, { name: 'mail', key: undefined }, {})
      await reaches(7, { max: 2, isChanged: false })
      await queues.open('mail').hold('2h')
      await operations.resetLimit.run(context, { name: 'mail', key: undefined }, {})
      expect((await QueueService.worksOf(queues).links.to('mail').status()).heldForMs).toBeGreaterThan(
        7_000_000,
      )
      expect(String(await failureOf(limit('mial', 5)))).toContain('did you mean "mail"')
      await queues.close()
    }))

  test('restores a rate while a worker joins, which does not bring the override back', () =>
    withBed(async (app) => {
      const queues = new QueueService(app)
      const link = QueueService.worksOf(queues).links.to('mail')
      const limit = (max: number) =>
        operations.limit.run(contextOf(app), { name: 'mail', max, per: '1h', perKey: undefined }, {})
      await queues.open('mail').add(0)
      await limit(5)
      const run = link.run.bind(link)
      const rates: unknown[] = []
      let restored: Promise<unknown> | undefined
      link.run = async (step, options) => {
        if (!step.commands.some((command) => 'limits' in command)) return await run(step, options)
        await (restored ??= limit(0))
        const outcome = await run(step, options)
        rates.push((await link.status()).limits.rate?.max)
        return outcome
      }
      queues.open('mail', { rate: { max: 2, per: '1h' } }).process(() => {})
      await eventually(app.world, () => expect(rates).toContain(2))
      expect(rates).not.toContain(5)
      await queues.close()
    }))
})

test('an operator runs a retrying job now, and sees that a queue is at its rate limit', () =>
  withBed(async (app) => {
    const queues = new QueueService(app)
    const queue = queues.open('mail', { backoff: { first: '1h' }, rate: { max: 3, per: '1d' } })
    const attempts: string[] = []
    queue.process(({ id, attempt }) => {
      attempts.push(`${id}${attempt}`)
      if (attempt === 1) throw new Error('busy')
    })
    for (const id of ['a', 'b']) await queue.add(0, { id })
    const summary = async () => (await queues.overview.list())[0]
    await eventually(app.world, async () => expect(await summary()).toMatchObject({ retrying: 2 }))
    expect((await summary())?.held).toBeUndefined()
    expect(await queues.overview.retry('mail', { dryRun: true })).toHaveLength(2)
    expect(await queues.overview.retry('mail', { id: 'b' })).toEqual(['b'])
    await queue.result('b')
    expect(attempts).toEqual(['a1', 'b1', 'b2'])
    await expect(queues.overview.retry('mail', { id: 'b' })).rejects.toMatchObject({ code: 'conflict' })
    expect((await summary())?.held?.by).toBe('rate')
    await queue.hold('1m')
    expect((await summary())?.held?.by).toBe('hold')
    await queues.close()
  }))
