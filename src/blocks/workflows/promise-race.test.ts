import { expect, test } from 'vitest'
import { simulate, sleep as pause } from '../../core/block/test-bed.test-support.ts'
import { testWorkflow } from '../../programs/testing/workflows/index.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'

const paidWithin = (w: WorkflowContext, time: `${number}d`) =>
  Promise.race([w.waitFor('paid'), w.sleep('limit', time)])

/** Each gets the signals 1 and 2 on its second day. */
const cases: Record<string, [body: (w: WorkflowContext) => Promise<unknown>, result: unknown]> = {
  'the next race gets the signal': [async (w) => (await paidWithin(w, '1d')) ?? paidWithin(w, '5d'), 1],
  'a signal between two waits is kept': [
    async (w) => {
      await paidWithin(w, '1d')
      await w.sleep('rest', '2d')
      return await w.waitFor('paid')
    },
    1,
  ],
  'members may have callbacks': [
    async (w) => {
      const once = () =>
        Promise.race([w.waitFor('paid').then((n) => [n]), w.sleep('limit', '1d').then(() => null)])
      return (await once()) ?? (await once())
    },
    [1],
  ],
  "a loser's callback that only shapes the value leaves the signal to the next round": [
    async (w) => {
      for (let round = 0; round < 2; round++) {
        const paid = await Promise.race([w.waitFor('paid').then((n) => [n]), w.sleep('limit', '1d')])
        if (paid !== undefined) return paid
        await w.sleep('rest', '1d')
        await w.step('remind', () => {})
      }
      return 'nobody answered'
    },
    [1],
  ],
  'so does a helper that has lost': [
    async (w) => {
      const paid = async () => [await w.waitFor('paid')]
      await Promise.race([paid(), w.sleep('limit', '1d')])
      await w.sleep('rest', '1d')
      return await paid()
    },
    [1],
  ],
  'a step can win Promise.any': [
    async (w) => {
      await Promise.any([w.waitFor('paid', { timeout: '9d' }), w.step('check', () => 0)])
      return await w.waitFor('paid')
    },
    1,
  ],
  'a loser can be awaited later': [
    async (w) => {
      const paid = w.waitFor('paid')
      await Promise.race([paid, w.sleep('limit', '1d')])
      await w.sleep('rest', '2d')
      return await paid
    },
    1,
  ],
  'a loser does not time out if its signal came in time': [
    async (w) => {
      const paid = w.waitFor('paid', { timeout: '2d' })
      await Promise.race([paid, w.sleep('limit', '1d')])
      await w.sleep('rest', '2d')
      return await paid
    },
    1,
  ],
  'a loser can join another race': [
    async (w) => {
      const paid = w.waitFor('paid')
      await Promise.race([paid, w.sleep('limit', '1d')])
      return await Promise.race([paid, w.sleep('limit', '1d')])
    },
    1,
  ],
  'a loser that another branch awaits keeps its place': [
    async (w) => {
      const paid = w.waitFor('paid')
      const branch = (async () => await paid)()
      await Promise.race([paid, w.sleep('limit', '1d')])
      return await Promise.all([branch, w.waitFor('paid')])
    },
    [1, 2],
  ],
  "a loser's callback runs if no other wait wants the signal": [
    async (w) => {
      let seen: unknown
      await Promise.race([w.waitFor('paid').then((n) => (seen = n)), w.sleep('limit', '1d')])
      await w.sleep('rest', '2d')
      return seen
    },
    1,
  ],
  'Promise.all keeps the order of its waits': [
    (w) => Promise.all([w.waitFor('paid'), w.sleep('rest', '1d').then(() => w.waitFor('paid'))]),
    [1, 2],
  ],
}

test.each(Object.entries(cases))('%s, with a crash at each commit', (_, [body, result]) =>
  testWorkflow(
    async ({ althing, sleep }) => {
      const flow = althing.workflows.open('flow', body)
      await flow.start(null, { id: 'a' })
      await sleep('36h')
      for (const value of [1, 2]) await flow.signal('a', 'paid', value)
      expect(await flow.result('a')).toEqual(result)
    },
    { crashes: true },
  ),
)

test.each([
  ['is listed as unread if that changes nothing', false, [{ name: 'paid', reason: 'unread-signal' }]],
  ['is not listed if the function reads it later', true, undefined],
])('a signal that a loser takes during another wait %s', (_, isRead, unresolved) =>
  testWorkflow(async ({ althing, sleep }) => {
    const flow = althing.workflows.open('flow', async (w) => {
      let seen: unknown
      await Promise.race([w.waitFor('paid').then((n) => (seen = n)), w.sleep('limit', '1d')])
      await w.waitFor('go')
      await w.step('ship', () => {})
      return isRead && seen
    })
    await flow.start(null, { id: 'a' })
    await sleep('2d')
    for (const name of ['paid', 'go']) await flow.signal('a', name, 1)
    expect([await flow.result('a'), (await flow.status('a')).unresolved]).toEqual([isRead && 1, unresolved])
  }),
)

test('a loop that races two signals collects both', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    const cart = service.open('cart', async (w) => {
      const next = () => Promise.race([w.waitFor('add'), w.waitFor('gift'), w.sleep('idle', '1m')])
      return [await next(), await next()].filter(Boolean)
    })
    await cart.start(null, { id: 'a' })
    await cart.signal('a', 'add', 'tea')
    await pause(app.world, 5_000)
    await cart.signal('a', 'gift', 'rice')
    expect(await cart.result('a')).toEqual(['tea', 'rice'])
  }))
