// Stops, deadlocks, replayed values and the losers of races.
import { expect, test } from 'vitest'
import { aborted, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { replayWorkflow } from '../../programs/testing/workflows/replay-workflow.ts'
import { testWorkflow } from '../../programs/testing/workflows/test-workflow.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

test.each([
  ['cancel', 'agent', 100],
  ['cancel', 'agent', 5_000],
  ['cancel', 'parent', 5_000],
  ['terminate', 'parent', 5_000],
  ['restart', 'agent', 5_000],
] as const)('%s of the %s reaches a silent step within a second (after %d ms)', (action, name, afterMs) =>
  simulate(async (app) => {
    const stopped: string[] = []
    const services = [0, 1, 2].map(() => new TransactionService(app))
    for (const service of services) {
      const agent = service.open(
        'agent',
        (saga) =>
          saga.step('think', ({ signal }) => aborted(signal).then(() => stopped.push(saga.id)), {
            compensate: (_, { signal }) =>
              sleep(app.world, 600).then(() => signal.aborted && stopped.push('undo')),
          }),
        { abortOnCancel: action === 'cancel' },
      )
      service.open('parent', (saga) => saga.child('ask', agent, null, { id: saga.id }))
      await sleep(app.world, 300)
    }
    const flow = (services[2] as TransactionService).open(name)
    for (const id of ['other', '1']) await flow.start(null, { id })
    await sleep(app.world, afterMs)
    await flow[action]('1')
    for (const ms of [1_000, 2_000]) {
      await sleep(app.world, ms)
      expect(stopped).toEqual(['1'])
    }
  }),
)

test('by default, a cancellation lets a silent step finish, and compensates its result', () =>
  simulate(async (app) => {
    const refunded: unknown[] = []
    const flow = new TransactionService(app).open('order', async (saga) => {
      await saga.step(
        'charge',
        ({ signal }) => sleep(app.world, 5_000).then(() => (signal.aborted ? 'aborted' : 'paid')),
        {
          compensate: (result) => refunded.push(result),
        },
      )
      await saga.sleep('ship', '1h')
    })
    await flow.start(null, { id: '1' })
    await sleep(app.world, 1_000)
    await flow.cancel('1')
    await sleep(app.world, 10_000)
    expect(refunded).toEqual(['paid'])
  }))

type Plan = { readonly first: string; readonly next: string; readonly wait: string; readonly leaves?: string }

async function transfer(saga: WorkflowContext, { first, next, wait, leaves }: Plan): Promise<void> {
  await saga.lock(first)
  await saga.sleep('check', '1s')
  const second = saga.lock(next, { waitTimeout: wait })
  await Promise.race(leaves === undefined ? [second] : [second, saga.sleep('leave', leaves)])
}

test.each([
  ['fails the wait that would time out first', { wait: '2h' }, undefined, ['aborted', 'completed']],
  ['spares the longer wait', { wait: '30m' }, undefined, ['completed', 'aborted']],
  ['is left to a timer that ends it', { wait: '2h', leaves: '8s' }, undefined, ['completed', 'completed']],
  ['is left to a timeout that ends it', { wait: '2h' }, '8s', ['completed', 'aborted']],
])('a cycle of locks %s', (_, plan, timeout, states) =>
  simulate(async (app) => {
    const flow = new TransactionService(app).open('transfer', transfer)
    await flow.start({ first: 'x', next: 'y', wait: '1h' }, { id: 'a' })
    await flow.start({ first: 'y', next: 'x', ...plan }, { id: 'b', timeout })
    await sleep(app.world, 12_000)
    expect([(await flow.status('a')).state, (await flow.status('b')).state]).toEqual(states)
  }),
)

test("a child that wants its parent's lock names the cycle", () =>
  testWorkflow(
    async ({ althing: { workflows }, now }) => {
      const startMs = now()
      const pay = workflows.open('pay', (saga) => saga.lock('ada', { waitTimeout: '1h' }))
      const order = workflows.open('order', (saga) =>
        saga.lock('ada').then(() => saga.child('pay', pay, null, { id: '2' })),
      )
      await expect(order.run(null, { id: '1' })).rejects.toThrow(
        'deadlock: pay/2 -> lock ada -> order/1 -> pay/2',
      )
      expect(now() - startMs).toBeLessThan(5_000)
    },
    { crashes: true },
  ))

test('a replay draws the same values beside a step that draws too', () =>
  testWorkflow(async ({ althing }) => {
    const seen = new Set<string>()
    const body = async (saga: WorkflowContext) => {
      const [first, id] = [saga.step('first', () => saga.uuid()), saga.uuid()]
      await first
      seen.add(id + saga.uuid())
      await saga.sleep('rest', '1h')
    }
    const flow = althing.workflows.open('flow', body)
    await flow.run(null, { id: '1' })
    await replayWorkflow(body, await flow.history('1'))
    expect(seen.size).toBe(1)
  }))

test.each<[string, (saga: WorkflowContext) => unknown, boolean]>([
  ['another uuid', (saga) => saga.uuid(), true],
  ['a guarded uuid', (saga) => saga.patched('trace') && saga.uuid(), false],
  ['a random number', (saga) => saga.random(), false],
])('a deploy that draws %s first never changes an id', (_, added, parks) =>
  testWorkflow(async ({ althing, sleep: skip }) => {
    let isDeployed = false
    const body = async (saga: WorkflowContext) => {
      if (isDeployed) added(saga)
      const id = saga.uuid()
      const reserved = await saga.step('reserve', () => id)
      await saga.waitFor('go')
      return reserved === id
    }
    const order = althing.workflows.open('order', body)
    await order.start(null, { id: '1' })
    await skip('1m')
    isDeployed = true
    if (parks) await expect(replayWorkflow(body, await order.history('1'))).rejects.toThrow('workflow.uuid()')
    await order.signal('1', 'go')
    await skip('1m')
    expect((await order.status('1')).state).toBe(parks ? 'running' : 'completed')
    isDeployed = false
    await skip('2m')
    expect(await order.result('1')).toBe(true)
  }),
)

test.each([false, true])(
  'a deploy that draws more parks no saga that has only waited (published: %s)',
  (publishes) =>
    testWorkflow(async ({ althing, sleep: skip }) => {
      let isDeployed = false
      const body = async (saga: WorkflowContext) => {
        await saga.step('check', () => {})
        if (isDeployed) saga.uuid()
        const id = saga.uuid()
        if (publishes) saga.setState('checked')
        await saga.waitFor('go')
        const reserved = await saga.step('reserve', () => id)
        await saga.sleep('rest', '1h')
        return reserved === id
      }
      const order = althing.workflows.open('order', body)
      await order.start(null, { id: '1' })
      await skip('1m')
      isDeployed = true
      const replay = replayWorkflow(body, await order.history('1'))
      await (publishes ? expect(replay).rejects.toThrow('workflow.uuid()') : replay)
      await order.signal('1', 'go')
      await skip('2h')
      expect((await order.history('1')).result).toBe(publishes ? undefined : true)
    }),
)

test('compensateLosers undoes a tie and a late finisher before the race settles', () =>
  simulate(async (app) => {
    const log: string[] = []
    const trip = new TransactionService(app).open('trip', async (saga) => {
      const book = (name: string, ms: number) =>
        saga.step(name, () => (ms === 0 ? name : sleep(app.world, ms).then(() => name)), {
          compensate: (result, { attempt }) =>
            attempt === 1 ? Promise.reject(new Error('busy')) : log.push(`undo ${result}`),
        })
      const { name } = await saga.race(
        { a: book('a', 0), b: book('b', 0), c: book('c', 3_000) },
        { compensateLosers: true },
      )
      await saga.step('confirm', () => log.push(`confirm ${name}`))
    })
    await trip.run(null, { id: '1' })
    expect([log, (await trip.status('1')).unresolved]).toEqual([['undo c', 'undo b', 'confirm a'], undefined])
    await trip.restart('1', { step: 'confirm' })
    await trip.result('1')
    expect(log.slice(3)).toEqual(['confirm a'])
  }))

test.each([true, false])(
  'with abortOnCancel %s, a cancellation reaches a child beside a step that ignores it',
  (abortOnCancel) =>
    simulate(async (app) => {
      const service = new TransactionService(app)
      const child = service.open('child', (saga) => saga.waitFor('never'))
      const parent = service.open(
        'parent',
        (saga) =>
          Promise.all([
            saga.child('ask', child, null, { id: '1' }),
            saga.step('deaf', () => sleep(app.world, 9_000)),
          ]),
        { abortOnCancel },
      )
      await parent.start(null, { id: '1' })
      await sleep(app.world, 2_000)
      await parent.cancel('1')
      await sleep(app.world, 1_000)
      expect((await child.status('1')).state).toBe(abortOnCancel ? 'aborted' : 'running')
      await expect(parent.result('1')).rejects.toThrow('it was cancelled')
    }),
)
