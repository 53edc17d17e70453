import { expect, test } from 'vitest'
import { aborted, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { Althing } from '../althing.ts'

test.each([
  ['0.6', 'cancel', ['paid', 'paying']],
  ['0.6', 'terminate', ['paid', 'paying']],
  ['0.5', 'cancel', []],
] as const)('under %s, %s of a billing run reports the children %j', (compatibility, stop, reported) =>
  simulate(async ({ store, world }) => {
    const { workflows } = new Althing(store, world, { compatibility })
    const pay = workflows.open('pay', async (workflow) => {
      await workflow.step('transfer', async ({ signal }) => {
        if (workflow.id === 'paying') await aborted(signal).then(() => signal.throwIfAborted())
        if (workflow.id === 'paid') await sleep(world, 6_000)
      })
      await workflow.step('book', () => {})
      await workflow.waitFor('receipt')
    })
    const bill = workflows.open('bill', (workflow) =>
      Promise.all(['paying', 'paid', 'waiting'].map((id) => workflow.child(id, pay, null, { id }))),
    )
    await bill.start(null, { id: 'may' })
    await sleep(world, 2_000)
    await bill[stop]('may')
    await sleep(world, 30_000)
    const { transactions } = await workflows.search({ name: 'pay', state: 'unresolved' })
    expect(transactions.map(({ id }) => id).toSorted()).toEqual(reported)
  }),
)
