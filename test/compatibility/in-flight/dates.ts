import assert from 'node:assert/strict'
import { century, type Scenario } from './scenario.ts'

const value = { at: new Date(1), text: new Date(1).toISOString() }

export const keptDates: Scenario = {
  since: '0.5',
  async begin({ queues, workflows }) {
    await queues.open('dated').add(value)
    await workflows.open('dated').start(value, { id: '1', keepFor: century })
  },
  async resume({ queues, workflows }) {
    assert.deepEqual((await queues.open('dated').receive())?.data, value)
    const dated = workflows.open('dated', async (_, { at, text }: typeof value) => [
      at.getTime(),
      typeof text,
    ])
    assert.deepEqual(await dated.result('1'), [1, 'string'])
  },
}
