import { expect, test } from 'vitest'
import { reject, retryAfter } from '../../core/retries/retry-errors.ts'
import { replayWorkflow } from '../../programs/testing/workflows/replay-workflow.ts'
import { testWorkflow } from '../../programs/testing/workflows/test-workflow.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

const hourMs = 3_600_000

async function cart(saga: WorkflowContext): Promise<unknown> {
  const [startMs, late, paid] = [saga.now(), saga.sleep('late', '10h'), saga.waitFor('paid')]
  for (let items = 0; ; items++) {
    const { name } = await saga.race({ late, paid, add: saga.waitFor('add') })
    if (name !== 'add') return [name, items, Math.round((saga.now() - startMs) / hourMs)]
  }
}

test.each([
  ['add', ['late', 3, 10]],
  ['paid', ['paid', 2, 6]],
])('a sleep or wait that lost a race joins the next with its deadline (%s)', (last, result) =>
  testWorkflow(
    async ({ althing, sleep }) => {
      const carts = althing.workflows.open('cart', cart)
      await carts.start(null, { id: '1' })
      for (const signal of ['add', 'add', last]) {
        await sleep('2h')
        await carts.signal('1', signal)
      }
      expect(await carts.result('1')).toEqual(result)
      await replayWorkflow(cart, await carts.history('1'))
    },
    { crashes: true },
  ),
)

test('awaiting the loser of a race parks the workflow, and a fix resumes it', () =>
  testWorkflow(async ({ althing, sleep }) => {
    let isFixed = false
    const booking = althing.workflows.open('booking', async (saga) => {
      const paid = saga.waitFor('paid')
      await saga.race({ paid, remind: saga.sleep('remind', '1s') })
      return await (isFixed ? saga.waitFor('paid') : paid)
    })
    await booking.start(null, { id: '1' })
    await sleep('3s')
    expect(await booking.status('1')).toMatchObject({
      state: 'running',
      parked: expect.stringContaining('lost a race'),
    })
    isFixed = true
    await booking.signal('1', 'paid', 30)
    await sleep('1m')
    expect(await booking.result('1')).toBe(30)
  }))

test('a postponed step or compensation uses no attempt, but other failures do', () =>
  testWorkflow(async ({ althing }) => {
    const calls = { charge: 0, refund: 0 }
    const busy = () => retryAfter('1m', 'rate limited', { counts: false })
    const charge = () => Promise.reject(++calls.charge <= 5 ? busy() : new Error('down'))
    const compensate = () => ++calls.refund <= 5 && Promise.reject(busy())
    const pay = althing.workflows.open('pay', (saga) => saga.step('charge', charge, { compensate }), {
      attempts: 3,
      parkAfter: 2,
    })
    await expect(pay.run(null)).rejects.toThrow('down')
    expect(calls).toEqual({ charge: 8, refund: 6 })
  }))

test.each(['step', 'transaction', 'choreography'])('a %s waits for its backoff', (kind) =>
  testWorkflow(async ({ althing: { workflows }, sleep }) => {
    let calls = 0
    const run = () => (++calls < 3 ? Promise.reject(new Error('down')) : 'paid')
    const options = { backoff: { first: '1h', max: '1h' } }
    const pay =
      kind === 'choreography'
        ? workflows.choreography('pay', ['charge'], { charge: { run, ...options } })
        : workflows.open('pay', (saga) =>
            kind === 'step' ? saga.step('charge', run, options) : saga.transaction('charge', run, options),
          )
    await pay.start(null, { id: '1' })
    await sleep('29m')
    expect(calls).toBe(1)
    await sleep('92m')
    expect([calls, (await pay.status('1')).state]).toEqual([3, 'completed'])
  }),
)

test.each(['completed', 'aborted'])(
  'a workflow that has %s reports the signals that it did not read',
  (state) =>
    testWorkflow(
      async ({ althing: { workflows }, sleep }) => {
        const booking = workflows.open('booking', async (saga) => {
          await saga.waitFor('guest')
          await saga.sleep('release', '1h')
          if (state === 'aborted') throw reject('expired')
        })
        await booking.start(null, { id: '1' })
        for (const name of ['guest', 'paid', 'paid']) expect(await booking.signal('1', name)).toBe(true)
        await expect(booking.update('1', 'extend', null, { timeout: '2h' })).rejects.toMatchObject({
          code: 'conflict',
        })
        await sleep('1h')
        expect(await booking.status('1')).toMatchObject({
          state,
          unresolved: [{ name: 'paid', reason: 'unread-signal' }],
        })
        expect((await workflows.search({ state: 'unresolved' })).runs).toHaveLength(1)
      },
      { crashes: true },
    ),
)

test('a replay repeats no id that a step has drawn, and keeps the state that a step has set', () =>
  testWorkflow(
    async ({ althing }) => {
      const plan = althing.workflows.open('plan', async (saga) => {
        saga.setState('new')
        const ids = await Promise.all([
          saga.step('retried', ({ attempt }) =>
            attempt === 1 ? Promise.reject(new Error('down')) : saga.uuid(),
          ),
          saga.step('deposit', () => saga.uuid()),
        ])
        ids.push(await saga.transaction('book', () => saga.uuid()))
        const outside = saga.uuid()
        const stored = await saga.step('store', () => outside)
        await saga.step('show', () => saga.setState('booked'))
        await saga.sleep('month', '30d')
        ids.push(outside, await saga.step('rest', () => saga.uuid()))
        return [new Set(ids).size, stored === outside]
      })
      expect([await plan.run(null, { id: '1' }), await plan.state('1')]).toEqual([[5, true], 'booked'])
    },
    { crashes: true },
  ))

test('each compensation draws its own id, and the same one when it is retried', () =>
  testWorkflow(async ({ althing }) => {
    const ids: string[] = []
    const plan = althing.workflows.open('plan', async (saga) => {
      const compensate = () => ids.push(saga.uuid()) === 2 && Promise.reject(new Error('down'))
      for (const name of ['deposit', 'rest']) await saga.step(name, () => {}, { compensate })
      throw reject('sold out')
    })
    await expect(plan.run(null)).rejects.toThrow('sold out')
    expect(ids.map((id) => ids.indexOf(id))).toEqual([0, 1, 1])
  }))

test('parallel races share a deadline', () =>
  testWorkflow(
    async ({ althing }) => {
      const bill = althing.workflows.open('bill', async (saga) => {
        const late = saga.sleep('late', '1d')
        const races = ['ada', 'bob'].map((guest) => saga.race({ late, paid: saga.waitFor(guest) }))
        return (await Promise.all(races)).map(({ name }) => name)
      })
      await bill.signalWithStart('1', 'ada', null)
      expect(await bill.result('1')).toEqual(['paid', 'late'])
    },
    { crashes: true },
  ))
