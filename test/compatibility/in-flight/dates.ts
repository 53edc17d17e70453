import assert from 'node:assert/strict'
import { century, type Scenario } from './scenario.ts'

const accept = ['durable', 'lease-survives-failover', 'server-time'] as const
const value = { at: new Date(1), text: new Date(1).toISOString() }

export const keptDates: Scenario = {
  since: '0.4.0',
  async begin({ raw, world }, { main }) {
    // It shares the recorder's store, so it stays open.
    const { queues, workflows } = new main.Althing(raw, world, { accept, keepDates: true })
    await queues.open('dated').add(value)
    await workflows.saga('dated').start(value, { id: '1', keepFor: century })
  },
  async resume({ queues, workflows }) {
    assert.deepEqual((await queues.open('dated').receive())?.data, value)
    const dated = workflows.saga('dated', async (_, { at, text }: typeof value) => [
      at.getTime(),
      typeof text,
    ])
    assert.deepEqual(await dated.result('1'), [1, 'string'])
  },
}
