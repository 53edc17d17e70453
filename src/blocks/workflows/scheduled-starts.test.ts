import { describe, expect, test } from 'vitest'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import { QueueKeys } from '../queues/queue-keys.ts'
import { QueueOverview } from '../queues/queue-overview.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'
import type { WorkflowOptions } from './engine/workflow-options.ts'
import { storeRepeatedStart } from './engine/repeated-start.ts'
import { newRecord } from './commits/run-start.ts'
import { engine } from './api/workflow-service.ts'
import { toFlatRun } from './model/flat-run.ts'

type Rest = (workflow: WorkflowContext) => Promise<unknown>

/** `begun` has the time of each run's first step, in their order. */
function flowOn(app: App, rest?: Rest, options?: WorkflowOptions, begun = new Map<string, number>()) {
  const service = new TransactionService(app)
  const now = () => app.world.clock.wallMs()
  const body: Rest = async (workflow) => {
    await workflow.step('begin', () => void begun.set(workflow.id, now()))
    return await rest?.(workflow)
  }
  return { service, begun, now, flow: service.open('flow', body, options) }
}

const waitForGo: Rest = (workflow) => workflow.waitFor('go')

describe('a delayed run', () => {
  test.each(['delay', 'at'] as const)('is visible at once, and begins at its time (%s)', (option) =>
    simulate(async (app) => {
      const { flow, service, begun, now } = flowOn(app, async (workflow) => workflow.now())
      const dueMs = now() + 60_000
      const time = option === 'at' ? { at: new Date(dueMs) } : { delay: '1m' }
      const result = flow.run(null, { id: 'a', tags: ['later'], ...time })
      await sleep(app.world, 59_000)
      expect(await flow.status('a')).toMatchObject({ state: 'running', dueMs, parked: undefined, steps: [] })
      expect((await service.search({ tags: ['later'], state: 'open' })).runs).toMatchObject([{ dueMs }])
      expect((await service.search({ state: 'parked' })).runs).toEqual([])
      expect((await service.unfinished()).counts).toMatchObject([{ open: 1, parked: 0 }])
      expect(await flow.start(null, { id: 'a' })).toEqual({ id: 'a', isNew: false, existing: 'open' })
      expect(await result).toBeGreaterThanOrEqual(dueMs)
      expect(begun.get('a')).toSatisfy((atMs: number) => atMs >= dueMs && atMs < dueMs + 2_000)
      expect(await flow.status('a')).not.toHaveProperty('dueMs')
      expect((await flow.history('a')).replay.startMs).toBe(dueMs)
    }),
  )

  test('with a large input waits too, and a time that has passed delays nothing', () =>
    simulate(async (app) => {
      const { flow, begun } = flowOn(app)
      await flow.start('x'.repeat(300_000), { id: 'large', delay: '1m' })
      await flow.start(null, { id: 'far', at: new Date('9999-01-01') })
      await flow.run(null, { id: 'past', at: new Date(0) })
      await flow.run(null, { id: 'zero', delay: 0 })
      await flow.signal('large', 'go')
      await sleep(app.world, 30_000)
      expect([...begun.keys()]).toEqual(['past', 'zero'])
      await flow.result('large')
      expect((await flow.history('large')).input).toHaveLength(300_000)
    }))

  test('keeps signals and updates, and neither they nor an operator begin it early', () =>
    simulate(async (app) => {
      const { flow, begun, now } = flowOn(app, async (workflow) => {
        const notes = [await workflow.waitFor('note'), await workflow.waitFor('note')]
        await (await workflow.waitForUpdate('ask')).reply('yes')
        return [...notes, await workflow.waitFor('note')]
      })
      const dueMs = now() + 60_000
      await flow.start(null, { id: 'a', at: new Date(dueMs) })
      await flow.signal('a', 'note', 1)
      await flow.signal('a', 'note', 2, { key: 'second' })
      expect(await flow.signalWithStart('a', 'note', 3)).toMatchObject({ isNew: false })
      const reply = flow.update('a', 'ask', null, { timeout: 120_000 })
      expect([await flow.retry('a'), await flow.skip('a')]).toEqual([false, false])
      await expect(flow.resume('a')).rejects.toMatchObject({ code: 'conflict' })
      await flow.restart('a')
      expect([await reply, await flow.result('a')]).toEqual(['yes', [1, 2, 3]])
      expect(begun.get('a')).toBeGreaterThanOrEqual(dueMs)
    }))

  test.each([
    ['cancel', 'aborted', 'resume'],
    ['terminate', 'terminated', 'resume'],
    ['cancel', 'aborted', 'restart'],
  ] as const)('ends at once on %s, as %s, and a %s keeps its time', (stop, state, repair) =>
    simulate(async (app) => {
      const { flow, begun, now } = flowOn(app, undefined, { perKey: { concurrency: 1 } })
      const dueMs = now() + 60_000
      for (const id of ['gone', 'again', 'late']) {
        await flow.start(null, { id, key: 'ada', at: new Date(dueMs), timeout: '20s' })
        expect(await flow[stop](id)).toBe(true)
        await expect(flow.result(id)).rejects.toMatchObject({ code: 'failed' })
      }
      await sleep(app.world, 1_000)
      expect(await new QueueOverview(app.store, app.world).list()).toSatisfy(
        (queues: { delayed: number }[]) => queues.every(({ delayed }) => delayed === 0),
      )
      await flow[repair]('again')
      expect(await flow.status('again')).toMatchObject({ dueMs })
      await flow.result('again')
      expect(begun.get('again')).toBeGreaterThanOrEqual(dueMs)
      await sleep(app.world, 60_000)
      await flow[repair]('late')
      await flow.result('late')
      expect([[...begun.keys()], (await flow.status('gone')).state]).toEqual([['again', 'late'], state])
    }),
  )

  test('has its whole timeout once it is due, and continues as new without a delay', () =>
    simulate(async (app) => {
      const { flow, now, service } = flowOn(app, waitForGo)
      const dueMs = now() + 60_000
      await flow.start(null, { id: 'a', at: new Date(dueMs), timeout: '10s' })
      await expect(flow.result('a')).rejects.toThrow('its time was up')
      expect(now() - dueMs).toSatisfy((ms: number) => ms >= 10_000 && ms < 12_000)
      const loop = service.open('loop', async (workflow, left: number) =>
        left === 0 ? 'done' : await workflow.continueAsNew(left - 1),
      )
      const fromMs = now()
      expect(await loop.run(3, { delay: '1m' })).toBe('done')
      expect(now() - fromMs).toBeLessThan(65_000)
    }))

  test('waits for the clock of its worker, if that is behind the queue', () =>
    simulate(async (app) => {
      const { clock } = app.world
      const behind = { wallMs: () => clock.wallMs() - 20_000, monotonicMs: () => clock.monotonicMs() }
      const { begun } = flowOn({ ...app, world: { ...app.world, clock: behind } })
      const dueMs = clock.wallMs() + 60_000
      await new TransactionService(app).open('flow').run(null, { id: 'a', at: new Date(dueMs) })
      expect(begun.get('a')).toBeGreaterThanOrEqual(dueMs)
    }))

  test("joins its key's line only when it is due", () =>
    simulate(async (app) => {
      const { flow, begun } = flowOn(app, waitForGo, { perKey: { concurrency: 1 } })
      await flow.start(null, { id: 'later', key: 'ada', delay: '1m' })
      await flow.start(null, { id: 'now', key: 'ada' })
      await sleep(app.world, 90_000)
      expect([...begun.keys()]).toEqual(['now'])
      expect(await flow.status('later')).toMatchObject({ isQueued: true })
      for (const id of ['later', 'now']) await flow.signal(id, 'go')
      await flow.result('later')
    }))
})

describe('priority', () => {
  const priorities = { low: -1, plain: undefined, high: 5, top: 1e9 }

  test.each([undefined, 'ada'])('orders the starts of a backlog (key %s)', (key) =>
    simulate(async (app) => {
      const starter = new TransactionService(app).open('flow')
      for (const [id, priority] of Object.entries(priorities))
        await starter.start(null, { id, key, priority })
      const { begun } = flowOn(app, undefined, key ? { perKey: { concurrency: 1 } } : { concurrency: 1 })
      await starter.result('low')
      expect([...begun.keys()]).toEqual(['top', 'high', 'plain', 'low'])
    }),
  )

  test('holds after a delay, a sleep, a signal and a continuation, and for children', () =>
    simulate(async (app) => {
      let ended = 0
      const flow = new TransactionService(app).open(
        'flow',
        async (workflow, role: string): Promise<unknown> => {
          if (role === 'filler')
            return await workflow.step('work', () => sleep(app.world, 500).then(() => ++ended))
          if (role !== 'urgent') return role
          await workflow.sleep('rest', '1s')
          workflow.setState('waiting')
          await workflow.waitFor('go')
          await workflow.child('child', flow, 'child')
          return await workflow.continueAsNew('last')
        },
        { concurrency: 1 },
      )
      await Promise.all(Array.from({ length: 200 }, () => flow.start('filler')))
      await flow.start('urgent', { id: 'urgent', priority: 1, delay: '1s' })
      while ((await flow.state('urgent')) === undefined) await sleep(app.world, 500)
      await flow.signal('urgent', 'go')
      expect(await flow.result('urgent')).toBe('last')
      expect(ended).toBeLessThan(100)
    }))
})

describe('a schedule', () => {
  test('starts one run for each occurrence, with two workers and across their crashes', () =>
    simulate(async (app, bed) => {
      const keys = new Map<string, Set<string>>()
      const work = async (own: App) =>
        void new TransactionService({ ...own, ttl: '2s' }).open('flow', (workflow, input) =>
          workflow.step('work', ({ key }) => {
            keys.set(workflow.id, (keys.get(workflow.id) ?? new Set<string>()).add(key))
            return input
          }),
        )
      const workers = [bed.spawn('w0', work), bed.spawn('w1', work)]
      const flow = new TransactionService(app).open('flow')
      await flow.repeat('tick', 'hello', { every: '10s', tags: ['tick'], priority: 2, timeout: '30s' })
      const [{ nextAtMs: firstMs } = { nextAtMs: 0 }] = await flow.repeats()
      for (let n = 0; n < 12; n++) {
        // Each crash comes a little later in the handling of an occurrence.
        await sleep(app.world, firstMs + n * 10_000 + n - app.world.clock.wallMs())
        workers.shift()?.crash()
        workers.push(bed.spawn(`w${n + 2}`, work))
      }
      await sleep(app.world, 5_000)
      expect([await flow.stopRepeating('tick'), await flow.stopRepeating('tick')]).toEqual([true, false])
      await sleep(app.world, 60_000)
      const ids = Array.from({ length: 12 }, (_, n) => `tick@${firstMs + n * 10_000}`)
      expect([...keys.keys()].sort()).toEqual(ids)
      expect(new Set([...keys.values()].flatMap((each) => [...each])).size).toBe(12)
      for (const id of ids) expect(await flow.result(id)).toBe('hello')
      expect(await flow.status(ids[11] as string)).toMatchObject({ tags: ['tick'], priority: 2 })
      expect(await flow.repeats()).toEqual([])
    }))

  test('does not start an occurrence again whose job comes back after its run was erased', () =>
    simulate(async (app) => {
      const { flow, service } = flowOn(app)
      const each = toFlatRun(newRecord(app.world, { kind: 'saga', queue: 'transactions/flow' }, null, {}))
      const deliver = () => storeRepeatedStart(service[engine].parts, { repeats: 'flow', each }, 'tick@1')
      await deliver()
      await flow.result('tick@1')
      await flow.erase('tick@1')
      await deliver()
      await expect(flow.status('tick@1')).rejects.toMatchObject({ code: 'not-found' })
    }))

  test.each(['1m', '30s'])(
    'bills overdue periods at their own time and price, when it changes to every %s',
    (every) =>
      simulate(async (app) => {
        const service = new TransactionService(app)
        const rent = service.open<number>('rent')
        await rent.repeat('lease', 100, { every: '1m', missed: 'run-all' })
        const firstMs = (await rent.repeats())[0]?.nextAtMs as number
        await sleep(app.world, firstMs + 160_000 - app.world.clock.wallMs())
        await rent.repeat('lease', 200, { every, missed: 'run-all' })
        const bills: string[] = []
        service.open('rent', async (workflow, cents: number) => {
          const period = (workflow.now() - firstMs) / 60_000
          await workflow.step('bill', () => bills.push(`${period}: ${cents}`))
        })
        await sleep(app.world, 30_000)
        expect(bills.sort()).toEqual(['0: 100', '1: 100', '2: 100', '3: 200'])
      }),
  )

  test('gives a run and its children the same keys after a deploy and a restore, but not in another store', async () => {
    const schedule = { cron: '* * * * *', missed: 'run-all' } as const
    const key = new QueueKeys('transactions/rent').of('repeats', 'lease')
    let backup: Uint8Array | undefined
    const charges: [id: string, ...keys: string[]][] = []
    for (const [seed, store] of ['original', 'restored', 'other'].entries())
      await simulate(async (app) => {
        if (store === 'restored')
          await app.store.txn({ then: [{ op: 'put', key, value: backup as Uint8Array }] })
        const service = new TransactionService(app)
        const rent = service.open('rent')
        await rent.repeat('lease', null, schedule)
        backup ??= (await app.store.range({ key })).kvs[0]?.value
        await rent.repeat('lease', null, schedule)
        await sleep(app.world, ((await rent.repeats())[0]?.nextAtMs as number) - app.world.clock.wallMs())
        const charge = (workflow: WorkflowContext) => workflow.step('charge', (step) => step.key)
        const child = service.open('child', charge)
        let refundKey = ''
        const refunded = service.open('refunded', async (workflow) => {
          await workflow.step('charge', () => 1, { compensate: (_, { key }) => void (refundKey = key) })
          await workflow.step('ship', () => Promise.reject(new Error('sold out')), { attempts: 1 })
        })
        const large = 'x'.repeat(100_000)
        service.open('rent', async (workflow) => {
          const keys = [await charge(workflow)]
          for (const id of ['ada', 'bob']) keys.push(await workflow.child(id, child, null, { id }))
          keys.push(await workflow.child('large', child, large))
          await workflow.child('refunded', refunded, large).catch(() => keys.push(refundKey))
          await workflow.step('note', () => charges.push([workflow.id, ...keys]))
        })
        await sleep(app.world, 5_000)
      }, seed + 1)
    const [original, restored, other] = charges
    expect(restored).toEqual(original)
    expect(other?.[0]).toBe(original?.[0])
    expect(new Set(charges.flatMap(([, ...keys]) => keys)).size).toBe(10)
  })

  test('is replaced by its id, and its runs take turns and report their ends', () =>
    simulate(async (app) => {
      const { flow, begun } = flowOn(app, waitForGo, { perKey: { concurrency: 1 } })
      const ended: string[] = []
      flow.onEnd('audit', ({ id }) => void ended.push(id))
      await flow.repeat('größe/1', null, { cron: '0 3 * * *', timeZone: 'Europe/Berlin' })
      expect(await flow.repeats()).toMatchObject([{ id: 'größe/1', cron: '0 3 * * *' }])
      await flow.repeat('größe/1', null, { every: '10s', key: 'one', onEnd: 'audit' })
      await sleep(app.world, 35_000)
      expect(await flow.repeats()).toMatchObject([{ id: 'größe/1', everyMs: 10_000 }])
      for (let count = 1; count <= 3; count++) {
        expect(begun.size).toBe(count)
        await flow.signal([...begun.keys()].at(-1) as string, 'go')
        await sleep(app.world, 3_000)
      }
      expect(ended).toEqual([...begun.keys()].slice(0, 3))
      expect(ended[0]).toMatch(/^größe\/1@\d+$/)
    }))
})

test('bad options are refused before anything is stored', () =>
  simulate(async (app) => {
    const { flow, service } = flowOn(app)
    const refused = (field: string) => ({ code: 'invalid-argument', message: expect.stringContaining(field) })
    for (const options of [{ delay: -1 }, { at: '2030' }, { at: new Date('') }, { priority: 2e9 }])
      await expect(flow.start(null, options as never)).rejects.toMatchObject(
        refused(Object.keys(options).join()),
      )
    for (const options of [
      { cron: '* * * * *' },
      { delay: '1s' },
      { id: 'a' },
      { priority: 0.5 },
      { tags: 'a' },
    ])
      await expect(flow.repeat('a', null, { every: '1s', ...options } as never)).rejects.toMatchObject(
        refused(Object.keys(options).join()),
      )
    await expect(flow.repeat('a'.repeat(243), null, { every: '1s' })).rejects.toMatchObject(refused('id'))
    expect([await flow.repeats(), (await service.search()).runs]).toEqual([[], []])
    await flow.repeat('a'.repeat(242), null, { every: '1s' })
    await sleep(app.world, 3_000)
    expect((await service.search({ state: 'completed' })).runs).not.toEqual([])
  }))

test("a test's clock moves delays and schedules", () =>
  testWorkflow(
    async ({ althing, sleep, now }) => {
      const begun = new Set<string>()
      const flow = althing.workflows.open(
        'flow',
        async (workflow) => {
          await workflow.step('begin', () => void begun.add(workflow.id))
          await workflow.sleep('rest', '1s')
          return workflow.now()
        },
        { perKey: { concurrency: 1 } },
      )
      const fromMs = now()
      await flow.start(null, { id: 'first', key: 'ada', delay: '30d' })
      await flow.start(null, { id: 'low', key: 'ada', delay: 30 * 86_400_000 + 1 })
      await flow.start(null, { id: 'high', key: 'ada', delay: 30 * 86_400_000 + 1, priority: 1 })
      await sleep('29d')
      expect(begun.size).toBe(0)
      expect(await flow.result('low')).toBeGreaterThan(fromMs + 30 * 86_400_000)
      expect([...begun]).toEqual(['first', 'high', 'low'])
      await flow.repeat('nightly', null, { cron: '0 3 * * *' })
      await sleep('2d')
      expect(begun.size).toBe(5)
      expect((await flow.repeats())[0]?.nextAtMs).toBeGreaterThan(now())
      await flow.stopRepeating('nightly')
      await sleep('2d')
      expect(begun.size).toBe(5)
    },
    { crashes: true },
  ))
