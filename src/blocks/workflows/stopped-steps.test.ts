import { expect, test } from 'vitest'
import { aborted, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { Althing } from '../althing.ts'

const unfinished = [{ name: 'hold', reason: 'unfinished' }]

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

test.each([
  ['a cancellation', {}, {}, {}, { held: false, unresolved: undefined }],
  ['abortOnCancel', { abortOnCancel: true }, {}, {}, { held: true, unresolved: unfinished }],
  ["the run's timeout", {}, { timeout: '1s' }, {}, { held: true, unresolved: unfinished }],
  ["the step's timeout", {}, {}, { timeout: '1s', attempts: 1 }, { held: true, unresolved: unfinished }],
] as const)('after %s, a slow request is undone or listed', (_, definition, start, limits, expected) =>
  simulate(async ({ store, world }) => {
    let held = false
    const hold = ({ signal }: { signal: AbortSignal }) =>
      Promise.race([
        sleep(world, 15_000).then(() => (held = true)),
        aborted(signal).then(() => signal.throwIfAborted()),
      ])
    const deposits = new Althing(store, world).workflows.open(
      'deposit',
      (workflow) => workflow.step('hold', hold, { ...limits, compensate: () => (held = false) }),
      definition,
    )
    await deposits.start(null, { id: '1', ...start })
    await sleep(world, 2_000)
    if (!('timeout' in start || 'timeout' in limits)) await deposits.cancel('1')
    await sleep(world, 20_000)
    const { state, unresolved } = await deposits.status('1')
    expect({ state, held, unresolved }).toEqual({ state: 'aborted', ...expected })
  }),
)
