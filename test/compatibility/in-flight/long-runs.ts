import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

/** Its second period meets an outage. */
const subscriptionOf = ({ workflows }: Althing, isDown: boolean) =>
  workflows.open<number, string>(
    'long-runs',
    async (workflow, month) => {
      const charge = ({ key }: { readonly key: string }): string => {
        if (isDown && month === 2) throw Object.assign(new Error(key), { status: 503 })
        return key
      }
      const key = await workflow.step('charge', charge, { backoff: { first: '1ms', max: '200ms' } })
      return month === 1 ? await workflow.continueAsNew(2) : key
    },
    { keepFor: century },
  )

/** A run that is parked by an outage, and its earlier period. The note is the key of the failing step. */
export const longRuns: Scenario<string> = {
  since: '0.7',
  async begin(althing) {
    const subscription = subscriptionOf(althing, true)
    await subscription.start(1, { id: 'größe' })
    const parked = await eventually('it is parked', async () => (await subscription.status('größe')).parked)
    await subscription.close()
    return parked.replace('charge: ', '')
  },
  async resume(althing, key) {
    const subscription = subscriptionOf(althing, false)
    assert.equal(await subscription.result('größe'), key)
    const { input, state, steps } = await subscription.history('größe', { run: 1 })
    assert.deepEqual([input, state, steps.length], [1, 'completed', 1])
  },
}
