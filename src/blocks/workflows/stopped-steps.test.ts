import { expect, test } from 'vitest'
import { aborted, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { Althing } from '../althing.ts'

test.each(['cancel', 'terminate'] as const)(
  '%s of a billing run reports the children that were paying',
  (stop) =>
    simulate(async ({ store, world }) => {
      const { workflows } = new Althing(store, world)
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
      const { runs } = await workflows.search({ name: 'pay', state: 'unresolved' })
      expect(runs.map(({ id }) => id).toSorted()).toEqual(['paid', 'paying'])
    }),
)
