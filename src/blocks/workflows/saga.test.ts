import { expect, test, vi } from 'vitest'
import { putJson, readKeys, recordIn } from '../../core/block/key-operations.ts'
import { type App, keysUnder, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { reject } from '../queues/job-errors.ts'
import { QueueOverview } from '../queues/queue-overview.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'
import { keys } from './adapters/keys/run-keys.ts'
import type { FlatRun } from './model/flat-run.ts'

function setUp(app: App) {
  const log: string[] = []
  const broken = new Set<string>()
  const note = (what: string) => {
    log.push(what)
    if (broken.has(what)) throw new Error(`${what} is broken`)
    return 'ok'
  }
  const step = (saga: WorkflowContext, name: string, ms = 0, options?: { readonly attempts: number }) =>
    saga.step(name, () => sleep(app.world, ms).then(() => note(name)), {
      compensate: (result) => note(`undo ${name} ${result}`),
      ...options,
    })
  return { log, broken, note, step, service: new TransactionService(app) }
}

test('a failure undoes the steps newest first, after parallel ones have ended', () =>
  simulate(async (app) => {
    const { service, log, broken, step } = setUp(app)
    broken.add('c')
    const trip = service.open('trip', async (saga) => {
      await step(saga, 'a')
      await Promise.all([
        step(saga, 'b', 5_000).then(() => step(saga, 'never')),
        step(saga, 'c', 0, { attempts: 3 }),
      ])
    })
    await expect(trip.run(null)).rejects.toMatchObject({
      code: 'failed',
      details: { reason: 'c: c is broken' },
    })
    expect(log).toEqual(['a', 'c', 'c', 'c', 'b', 'undo c undefined', 'undo b ok', 'undo a ok'])
  }))

test('a rejected step is neither repeated nor undone, and the saga may go another way', () =>
  simulate(async (app) => {
    const { service, log, note, step } = setUp(app)
    const trip = service.open('trip', async (saga) => {
      await saga
        .step('fly', () => Promise.reject(reject(note('fly'))), { compensate: () => note('refund') })
        .catch(() => step(saga, 'train'))
      await saga.sleep('night', '1s')
      throw reject('ill')
    })
    await expect(trip.run(null)).rejects.toThrow('ill')
    expect(log).toEqual(['fly', 'train', 'undo train ok'])
  }))

test('it sleeps and waits for days without holding a process', () =>
  simulate(async (app, bed) => {
    const body = async (saga: WorkflowContext) => {
      await saga.sleep('think', '3d')
      return [await saga.waitFor('early'), await saga.waitFor('approval', { timeout: '7d' })]
    }
    const first = new TransactionService(app)
    const { id } = await first.open('loan', body).start(null)
    await sleep(app.world, 60_000)
    expect([
      await first.open('loan').signal(id, 'early', 1, { key: 'one' }),
      await first.open('loan').signal(id, 'early', 2, { key: 'one' }),
    ]).toEqual([true, false])
    await first.drain()
    expect((await first.open('loan').status(id)).steps).toMatchObject([{ name: 'think', state: 'waiting' }])
    await first.close()
    bed.process('app').clock.stepWall(3 * 86_400_000)
    const loan = new TransactionService(app).open('loan', body)
    await sleep(app.world, 5_000)
    await loan.signal(id, 'approval', { by: 'ada' })
    expect(await loan.result(id)).toEqual([1, { by: 'ada' }])
    await sleep(app.world, 1_000)
    expect(await new QueueOverview(app.store, app.world).jobs('transactions/loan', { limit: 1 })).toEqual({
      jobs: [],
    })
  }))

test.each<[string, (saga: WorkflowContext) => Promise<unknown>]>([
  ['no signal came in time', (saga) => saga.waitFor('approval', { timeout: '5s' })],
  ['its time was up', (saga) => saga.waitFor('approval')],
  ['its time was up', (saga) => saga.step('hang', () => new Promise(() => {}))],
  [
    'no answer within 1s',
    (saga) => saga.step('hang', () => new Promise(() => {}), { timeout: '1s', attempts: 2 }),
  ],
])('it is undone with "%s"', (message, then) =>
  simulate(async (app) => {
    const { service, log, step } = setUp(app)
    const trip = service.open('trip', (saga) => step(saga, 'a').then(() => then(saga)))
    await expect(trip.run(null, { timeout: '1m' })).rejects.toThrow(message)
    expect(log).toEqual(['a', 'undo a ok'])
  }),
)

test.each<[string, (saga: WorkflowContext, step: ReturnType<typeof setUp>['step']) => unknown]>([
  ['its end', () => {}],
  ['the next step', (saga, step) => step(saga, 'b')],
  ['the point of no return', (saga) => saga.pointOfNoReturn()],
  ['a wait', (saga) => saga.waitFor('approval')],
])('a cancellation during the step before %s undoes it', (_, then) =>
  simulate(async (app) => {
    const { service, log, step } = setUp(app)
    const trip = service.open('trip', (saga) => step(saga, 'a', 5_000).then(() => then(saga, step)))
    const { id } = await trip.start(null)
    await sleep(app.world, 2_000)
    expect(await trip.cancel(id)).toBe(true)
    await expect(trip.result(id)).rejects.toThrow('cancelled')
    expect(log).toEqual(['a', 'undo a ok'])
  }),
)

test.each([
  ['retry', true],
  ['retry', false],
  ['skip', true],
  ['skip', false],
] as const)(
  'work that must succeed is parked until an operator says %s (past the point of no return: %s)',
  (action, isFinal) =>
    simulate(async (app) => {
      const { service, log, broken, step } = setUp(app)
      broken.add('b').add('undo a ok')
      const body = async (saga: WorkflowContext) => {
        await step(saga, 'a')
        if (isFinal) await saga.pointOfNoReturn()
        await step(saga, 'b', 0, isFinal ? undefined : { attempts: 3 })
      }
      const trip = service.open('trip', body, { parkAfter: 5 })
      const { id } = await trip.start(null)
      await sleep(app.world, 60_000)
      const stuck = isFinal ? 'b' : 'undo a ok'
      expect(await service.unfinished()).toMatchObject({
        counts: [{ parked: 1 }],
        runs: [{ parked: expect.stringContaining(stuck), actions: ['retry', 'skip'] }],
      })
      broken.clear()
      // A failing run notes the cancellation, so that no bulk resume picks it up.
      expect([await trip.cancel(id), await trip[action](id)]).toEqual([!isFinal, true])
      await sleep(app.world, 1_000)
      expect(await trip.status(id)).toMatchObject({ state: isFinal ? 'completed' : 'aborted', actions: [] })
      expect(log.filter((each) => each === stuck)).toHaveLength(action === 'retry' ? 6 : 5)
    }),
)

test('a compensation that new code has dropped is parked, not forgotten', () =>
  simulate(async (app) => {
    const { service, step } = setUp(app)
    const { id } = await service
      .open('trip', (saga) => step(saga, 'old').then(() => saga.waitFor('go')))
      .start(null)
    await sleep(app.world, 2_000)
    await service.close()
    const trip = new TransactionService(app).open('trip', (saga) => saga.waitFor('go'))
    await trip.cancel(id)
    await sleep(app.world, 2_000)
    expect((await trip.status(id)).parked).toContain('no longer reaches this step')
  }))

test('a lock is held until its saga ends, and a waiter that gives up does not free it', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    const edit = service.open('edit', async (saga, wait: string) => {
      const { token } = await saga.lock('orders/7', { waitTimeout: wait })
      await saga.sleep('work', '20s')
      return token
    })
    const isFree = async () => (await app.store.txn({ compare: [service.isUnlocked('orders/7')] })).succeeded
    const first = edit.run('1s', { id: 'first' })
    await sleep(app.world, 2_000)
    await expect(edit.run('1s')).rejects.toThrow('held by edit/first')
    expect([await isFree(), await service.lockedBy('orders/7')]).toMatchObject([
      false,
      { name: 'edit', id: 'first' },
    ])
    expect(await edit.run('1m')).toBeGreaterThan(await first)
    expect(await isFree()).toBe(true)
  }))

test('a choreography travels through services that know only their own step, and back', () =>
  simulate(async (app, bed) => {
    const { service, log, note, broken } = setUp(app)
    const order = ['stock', 'pay', 'ship']
    for (const name of order)
      bed.spawn(name, async (other) => {
        new TransactionService(other).choreography('order', order, {
          [name]: {
            attempts: 1,
            run: (_, { results }) => note(name) + Object.keys(results).length,
            compensate: (_, { results }) => note(`undo ${String(results[name])}`),
          },
        })
      })
    const flow = service.choreography('order', order)
    expect(await flow.run(null)).toEqual({ stock: 'ok0', pay: 'ok1', ship: 'ok2' })
    broken.add('ship')
    await expect(flow.run(null)).rejects.toThrow('ship is broken')
    expect(log.slice(3)).toEqual([...order, 'undo undefined', 'undo ok1', 'undo ok0'])
  }))

test.each([0, 1])(
  'a compensation has its own key, unless an older version has begun it (%d attempts)',
  (attempts) =>
    simulate(async (app) => {
      const [steps, undos, stepKeys] = [new Set<string>(), new Set<string>(), new Set<string>()]
      const path = `${keys.open}trip/7`
      const stored = async () =>
        (await readKeys(app.store, [path])).map((kv) => kv && recordIn<FlatRun>(kv))[0]
      const trip = new TransactionService(app).open('trip', async (saga) => {
        for (const name of ['a', 'b'])
          await saga.step(name, ({ key }) => void steps.add(key), {
            async compensate(_, { key, stepKey, attempt }) {
              // The second is the key that an older version would use if it took over now.
              undos.add(key).add(`${(await stored())?.nonce}.${name}`)
              stepKeys.add(stepKey)
              if (attempt < 3) throw new Error('busy')
            },
          })
        await saga.waitFor('approval')
      })
      await trip.start(null, { id: '7' })
      await sleep(app.world, 2_000)
      const record = (await stored()) as FlatRun
      Object.assign(record.steps[1]?.undo ?? {}, { attempts })
      await app.store.txn({ then: [putJson(path, record)] })
      await trip.cancel('7')
      await expect(trip.result('7')).rejects.toThrow('cancelled')
      expect([...undos].map((key) => steps.has(key))).toEqual([attempts > 0, false])
      expect(stepKeys).toEqual(steps)
    }),
)

const raise = (error: Error) => (): never => {
  throw error
}

test.each<[string, 'before' | 'after', (saga: WorkflowContext) => unknown]>([
  ['TypeError', 'before', raise(new TypeError('no card'))],
  ['TypeError', 'after', raise(new TypeError('no card'))],
  ['new check', 'before', raise(new Error('no card'))],
  ['misspelt option', 'after', (saga) => saga.step('mail', () => {}, { tries: 1 } as object)],
])('a release with a %s %s a wait suspends the saga until the code is fixed', (_, place, bug) =>
  simulate(async (app) => {
    const { service, log, step } = setUp(app)
    const logged = vi.spyOn(app.world.logger, 'log')
    let brokenAt = ''
    const order = service.open('order', async (saga) => {
      await step(saga, 'charge')
      if (brokenAt === 'before') bug(saga)
      await saga.waitFor('approval')
      if (brokenAt === 'after') bug(saga)
      await step(saga, 'ship')
    })
    await order.start(null, { id: '7' })
    await sleep(app.world, 2_000)
    brokenAt = place
    await order.signal('7', 'approval')
    await sleep(app.world, 10_000)
    expect(await order.status('7')).toMatchObject({
      parked: expect.any(String),
      actions: ['cancel', 'retry'],
    })
    brokenAt = ''
    await order.result('7')
    expect(log).toEqual(['charge', 'ship'])
    expect(logged.mock.calls.filter(([level]) => level === 'error')).toMatchObject([
      [
        'error',
        'a workflow is parked by an error in its code; deploy a fix to resume it',
        { workflow: 'order', id: '7' },
      ],
    ])
    logged.mockRestore()
  }),
)

test.each(['cancelled', 'time was up'])(
  'a suspended saga is undone with "%s", with a step that ran beside the bug',
  (why) =>
    simulate(async (app) => {
      const { service, log, step } = setUp(app)
      const trip = service.open('trip', (saga) =>
        Promise.all([step(saga, 'a'), Promise.reject(new TypeError('bug'))]),
      )
      const { id } = await trip.start(null, { timeout: '10s' })
      await sleep(app.world, 5_000)
      if (why === 'cancelled') await trip.cancel(id)
      await expect(trip.result(id)).rejects.toThrow(why)
      expect(log).toEqual(['a', 'undo a ok'])
    }),
)

test('a TypeError parks a workflow even before its first step, but ends it inside reject', () =>
  simulate(async (app) => {
    const { service, step } = setUp(app)
    const early = service.open('a', raise(new TypeError('no input')))
    const { id } = await early.start(null)
    await sleep(app.world, 500)
    expect((await early.status(id)).parked).toContain('no input')
    const body = (saga: WorkflowContext) => step(saga, 'a').then(raise(reject(new TypeError('meant'))))
    await expect(service.open('b', body).run(null)).rejects.toThrow('meant')
  }))

test('a saga and a choreography whose queues have one name keep to their own code', () =>
  simulate(async (app) => {
    const saga = new TransactionService(app).open('order/pay', async () => 'saga')
    const flow = new TransactionService(app).choreography('order', ['pay'], { pay: { run: () => 'step' } })
    for (const _ of [1, 2, 3]) expect(await flow.run(null)).toEqual({ pay: 'step' })
    for (const _ of [1, 2, 3]) expect(await saga.run(null)).toBe('saga')
  }))

test("a step's Map or Set keeps its entries", () =>
  simulate(async (app) => {
    const found = { empty: {}, names: new Set(['a', 'b']), prices: new Map([['a', 1]]) }
    const flow = new TransactionService(app).open('a', (workflow) => workflow.step('find', () => found))
    expect(await flow.run(null)).toEqual(found)
  }))

test('the pages of an ended saga stay for keepFor, and go with its record', () =>
  simulate(async (app) => {
    const measure = setUp(app).service.open('measure', async (_saga, text: string) => text.length)
    const input = 'x'.repeat(3_000)
    await measure.run(input, { id: 'm', keepFor: '1m' })
    await sleep(app.world, 59_000)
    expect(await keysUnder(app.store, keys.history)).toHaveLength(1)
    expect(await measure.history('m')).toMatchObject({ input })
    await sleep(app.world, 17_000)
    for (const prefix of [keys.ended, keys.history]) expect(await keysUnder(app.store, prefix)).toEqual([])
  }))
