// New code meets runs that earlier code has begun.
import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { type App, eventually, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { replayWorkflow } from '../../programs/testing/workflows/index.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

function serviceOf(app: App, lines: string[] = []) {
  const log = (level: string, message: string) =>
    void (['warn', 'error'].includes(level) && lines.push(`${level}: ${message}`))
  return new TransactionService({ ...app, world: { ...app.world, logger: { log } } })
}

const replace = true
const settle = ({ world }: App) => sleep(world, 3_000)

test('a guard in a loop turns true in the next round', () =>
  simulate(async (app) => {
    const [service, done] = [serviceOf(app), [] as string[]]
    const release = (hasTax: boolean) => async (workflow: WorkflowContext) => {
      for (let month = 1; ; month++) {
        await workflow.step('charge', () => void done.push(`charge ${month}`))
        if (hasTax && workflow.patched('tax'))
          await workflow.step('tax', () => void done.push(`tax ${month}`))
        await workflow.waitFor('due')
      }
    }
    await service.open('plan', release(false)).start(null, { id: 'ada' })
    await settle(app)
    const plans = service.open('plan', release(true), { replace })
    for (const _ of [2, 3]) await plans.signal('ada', 'due').then(() => settle(app))
    expect([done, (await plans.status('ada')).runState]).toEqual([
      ['charge 1', 'charge 2', 'tax 2', 'charge 3', 'tax 3'],
      'running',
    ])
    return { history: await plans.history('ada'), body: release(true) }
  }).then(({ history, body }) => replayWorkflow(body, JSON.parse(JSON.stringify(history)))))

describe('a stored input', () => {
  const subscription =
    (charged: unknown[], field: string) => async (workflow: WorkflowContext, input: object) => {
      await workflow.step('charge', () => void charged.push(Reflect.get(input, field)))
      await workflow.waitFor('due')
      return await workflow.continueAsNew(input)
    }
  const [ofPlan, ofTier] = [z.object({ plan: z.string() }), z.object({ tier: z.string() })]

  test('that the schema refuses parks the run, until the schema takes it again', () =>
    simulate(async (app) => {
      const [service, charged] = [serviceOf(app), [] as unknown[]]
      const first = service.open('plan', subscription(charged, 'plan'), { schema: ofPlan })
      await first.start({ plan: 'pro' }, { id: 'ada' })
      await first.start({ plan: 'max' }, { id: 'bob', delay: '4s' })
      await settle(app)
      const plans = service.open('plan', subscription(charged, 'tier'), { schema: ofTier, replace })
      await plans.signal('ada', 'due')
      await settle(app)
      for (const id of ['ada', 'bob'])
        expect(await plans.status(id)).toMatchObject({
          runState: 'parked',
          parked: expect.stringContaining('the schema refuses the stored input: tier'),
          actions: ['cancel', 'retry'],
        })
      const schema = z.preprocess(
        (input) => ({ tier: Reflect.get(input as object, 'plan'), ...(input as object) }),
        ofTier,
      )
      service.open('plan', subscription(charged, 'tier'), { schema, replace })
      await sleep(app.world, 70_000)
      expect(charged.sort()).toEqual(['max', 'pro', 'pro'])
    }))

  test('is accepted by a skip', () =>
    simulate(async (app) => {
      const service = serviceOf(app)
      const plans = service.open('plan', async (_, input) => input, { schema: ofTier })
      await service.open('plan').start({ plan: 'pro' }, { id: 'ada' })
      await settle(app)
      expect(await plans.skip('ada', { dryRun: true })).toMatchObject({ applies: true, isSafe: false })
      await plans.skip('ada')
      expect(await plans.result('ada')).toEqual({ plan: 'pro' })
    }))

  test.each([
    ['converts its type', z.object({ cents: z.string().transform(Number) }), '500'],
    ['scales it', z.object({ cents: z.number().transform((euros) => euros * 100) }), 5],
    ['is asynchronous', z.object({ cents: z.string().transform(async (text) => Number(text)) }), '500'],
  ] as const)('stays as it is if the schema %s', (_, schema, cents) =>
    simulate(async (app) => {
      const [first, charged] = [serviceOf(app), [] as unknown[]]
      const options = { schema: schema as z.ZodType<object> }
      const old = first.open('plan', subscription(charged, 'cents'), options)
      await old.start({ cents }, { id: 'ada' })
      await settle(app)
      await old.close()
      const plans = serviceOf(app).open('plan', subscription(charged, 'cents'), options)
      for (const _ of [2, 3]) await plans.signal('ada', 'due').then(() => settle(app))
      expect(charged).toEqual([500, 500, 500])
    }),
  )

  test('gets the defaults that the schema has gained', () =>
    simulate(async (app) => {
      const service = serviceOf(app)
      await service.open('order').start({ items: [{ sku: 'lamp' }], note: 'kept' }, { id: '7' })
      const schema = z.object({ items: z.array(z.object({ sku: z.string(), count: z.number().default(1) })) })
      const orders = service.open('order', async (_, input) => input, { schema })
      expect(await orders.result('7')).toEqual({ items: [{ sku: 'lamp', count: 1 }], note: 'kept' })
    }))
})

describe('old and new code side by side', () => {
  const release = (isNew: boolean, done: string[]) => async (workflow: WorkflowContext) => {
    if (isNew && workflow.patched('hold'))
      await workflow.step('hold', () => {}, { compensate: () => void done.push(`release ${workflow.id}`) })
    await workflow.waitFor('ship')
    await workflow.step('ship', () => void done.push(`ship ${workflow.id}`))
  }

  test.each([1, 5])('a run passes %i old workers within 2 s, and nothing is logged', (oldWorkers) =>
    simulate(async (app, bed) => {
      const [lines, done] = [[] as string[], [] as string[]]
      const ids = Array.from({ length: 12 }, (_, i) => String(i))
      const starter = serviceOf(app, lines).open('order', release(true, done))
      for (const id of ids) await starter.start(null, { id })
      await settle(app)
      await starter.close()
      for (let i = 0; i <= oldWorkers; i++) {
        bed.spawn(
          `worker${i}`,
          async (other) => void serviceOf(other, lines).open('order', release(i === oldWorkers, done)),
        )
        await sleep(app.world, 500)
      }
      for (const id of ids) {
        const isCancelled = Number(id) % 2 === 0
        await (isCancelled ? starter.cancel(id) : starter.signal(id, 'ship'))
        await eventually(
          app.world,
          () => expect(done).toContain(`${isCancelled ? 'release' : 'ship'} ${id}`),
          2_000,
        )
      }
      expect([done.length, lines]).toEqual([ids.length, []])
    }),
  )

  test('a run that no worker can replay is parked, with one error', () =>
    simulate(async (app, bed) => {
      const lines: string[] = []
      const orders = serviceOf(app).open('order', release(true, []))
      await orders.start(null, { id: '7' })
      await settle(app)
      await orders.close()
      for (const name of ['a', 'b', 'c'])
        bed.spawn(name, async (other) => void serviceOf(other, lines).open('order', release(false, [])))
      await settle(app)
      await orders.signal('7', 'ship')
      await settle(app)
      expect((await orders.status('7')).runState).toBe('parked')
      await sleep(app.world, 120_000)
      expect(lines).toEqual(['error: a workflow is parked because its code does not match its history'])
    }))
})

describe('a renamed step', () => {
  const release = (keys: string[], name?: string, formerly?: string) => async (workflow: WorkflowContext) => {
    for (;;) {
      if (name !== undefined) await workflow.step(name, ({ key }) => void keys.push(key), { formerly })
      await workflow.waitFor('due')
    }
  }
  const deploy = async (app: App, ...change: [name?: string, formerly?: string]) => {
    const [service, keys] = [serviceOf(app), [] as string[]]
    const old = service.open('plan', release(keys, 'charge'))
    await old.start(null, { id: 'ada' })
    await old.signal('ada', 'due')
    await settle(app)
    const plans = service.open('plan', release(keys, ...change), { replace })
    await plans.signal('ada', 'due')
    await settle(app)
    return { plans, keys }
  }

  test('with formerly keeps its recorded outcomes, and later rounds take the new name', () =>
    simulate(async (app) => {
      const { plans, keys } = await deploy(app, 'bill', 'charge')
      await plans.signal('ada', 'due')
      await settle(app)
      expect(keys.map((key) => decodeURIComponent(key.split('.')[1] ?? ''))).toEqual([
        'charge',
        'charge#2',
        'bill',
        'bill#2',
      ])
    }))

  test('without it is not safe to skip, and a dry run says why', () =>
    simulate(async (app) => {
      const { plans, keys } = await deploy(app, 'bill')
      expect(await plans.skip('ada', { dryRun: true })).toMatchObject({
        applies: true,
        repeats: ['bill'],
        isSafe: false,
      })
      await settle(app)
      expect(await plans.status('ada')).toMatchObject({ runState: 'parked', actions: ['cancel', 'retry'] })
      expect(keys).toHaveLength(2)
    }))

  test('differs from a removed one, which is safe to skip', () =>
    simulate(async (app) => {
      const { plans } = await deploy(app)
      expect((await plans.status('ada')).actions).toContain('skip')
      expect(await plans.skip('ada', { dryRun: true })).toMatchObject({
        skips: ['charge', 'charge#2'],
        repeats: [],
        isSafe: true,
      })
      await plans.skip('ada')
      await settle(app)
      expect(await plans.skip('ada', { dryRun: true })).toMatchObject({ applies: false })
    }))
})

test('a renamed workflow runs, finds and deduplicates the runs of its former name', () =>
  simulate(async (app) => {
    const service = serviceOf(app)
    const body = (workflow: WorkflowContext) => workflow.waitFor<string>('done')
    const old = service.open('plan', body)
    await old.start(null, { id: 'ada', onEnd: 'audit' })
    await old.repeat('monthly', null, { every: '30d' })
    await old.close()
    const renamed = service.open('subscription', body, { formerly: 'plan' })
    const ended: string[] = []
    renamed.onEnd('audit', ({ id }) => void ended.push(id))
    await renamed.repeat('monthly', null, { every: '30d' })
    expect([(await old.repeats()).length, (await renamed.repeats()).length]).toEqual([0, 1])
    expect(await renamed.start(null, { id: 'ada' })).toMatchObject({ isNew: false })
    await renamed.start(null, { id: 'bob' })
    for (const id of ['ada', 'bob']) await renamed.signal(id, 'done', id)
    expect([await renamed.result('ada'), await renamed.result('bob')]).toEqual(['ada', 'bob'])
    expect([(await renamed.status('ada')).name, (await renamed.status('bob')).name]).toEqual([
      'plan',
      'subscription',
    ])
    await eventually(app.world, () => expect(ended).toEqual(['ada']))
    await renamed.close()
    service.open('plan', body)
    expect(() => service.open('same', body, { formerly: 'same' })).toThrow('formerly')
    expect(() => service.open('other', body, { formerly: 7 as never })).toThrow('a name, or a list of names')
  }))

test('an option that one worker sets holds in a worker that omits it, and two values are reported', () =>
  simulate(async (app) => {
    const [lines, events] = [[] as string[], [] as string[]]
    const body = (workflow: WorkflowContext) =>
      workflow.step('pay', async () => {
        events.push('begin')
        await sleep(app.world, 500)
        events.push('end')
        throw new Error('down')
      })
    serviceOf(app, lines).open('pay', body, { attempts: 1, perKey: { concurrency: 1 } })
    await settle(app)
    const pays = serviceOf(app, lines).open('pay', body)
    await Promise.allSettled([1, 2, 3, 4, 5, 6].map(() => pays.run(null, { key: 'ada' })))
    expect(events.join()).toBe(Array(6).fill('begin,end').join())
    serviceOf(app, lines).open('pay', body, { attempts: 5 })
    await sleep(app.world, 25_000)
    expect(lines.join()).toMatch(/the workflow 'pay' conflicting options: attempts is \d in/)
  }))

test('a function that keeps killing its process outside its steps parks the run', () =>
  simulate(async (app, bed) => {
    let crashes = 0
    const spawn = (): void => {
      const worker = bed.spawn(`worker-${crashes}`, async (own) => {
        const world = { ...own.world, maxOutageMs: 0 }
        const kill = (): Promise<never> => {
          app.world.timers.after(0, () => (worker.crash(), (crashes += 1), spawn()))
          return new Promise(() => {})
        }
        new TransactionService({ ...own, world, ttl: 1_000 }).open('photo', kill)
      })
    }
    spawn()
    const photos = serviceOf(app).open('photo')
    await photos.start(null, { id: '1' })
    while ((await photos.status('1')).runState === 'running' && crashes <= 26) await sleep(app.world, 1_000)
    expect((await photos.status('1')).parked).toContain('its process died')
  }))
