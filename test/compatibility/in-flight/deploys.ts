import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

/** Turns a text into a number, and so refuses its own result. */
const schema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (given: unknown) =>
      typeof given === 'string' ? { value: Number(given) } : { issues: [{ message: 'not a text' }] },
  },
} as const

const planOf = ({ workflows }: Althing, hasTax: boolean) =>
  workflows.open(
    'deploys',
    async (workflow, cents) => {
      const taxed: number[] = []
      for (const month of [1, 2, 3]) {
        if (hasTax && workflow.patched('tax')) taxed.push(await workflow.step('tax', () => month))
        workflow.setState(month)
        await workflow.waitFor('due')
      }
      return { cents, taxed }
    },
    { schema, keepFor: century, replace: true },
  )

/** A run with a converted input, whose guard has turned true in its second round. */
export const deployedGuard: Scenario = {
  since: '0.7',
  async begin(althing) {
    const first = planOf(althing, false)
    await first.start('500' as never, { id: 'größe' })
    await eventually('the first month', () => first.state('größe'))
    const plan = planOf(althing, true)
    await plan.signal('größe', 'due')
    await eventually('the second month', async () => (await plan.state('größe')) === 2)
    await plan.close()
  },
  async resume(althing) {
    const plan = planOf(althing, true)
    for (const _ of [2, 3]) await plan.signal('größe', 'due')
    assert.deepEqual(await plan.result('größe'), { cents: 500, taxed: [2, 3] })
  },
}
