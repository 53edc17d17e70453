import assert from 'node:assert/strict'
import type { WorkflowContext } from 'althing'
import { eventually } from '../../processes/support/eventually.ts'
import { century, type Scenario } from './scenario.ts'

const value = { at: new Date(1), bytes: Buffer.from([0, 255]) }

const charging = (charge: () => void) => async (workflow: WorkflowContext, input: typeof value) => {
  await workflow.pointOfNoReturn()
  await workflow.step('charge', charge, { backoff: { first: 1, max: 1 } })
  return input
}

export const overdueStep: Scenario = {
  since: '0.5',
  isInterrupted: true,
  async begin({ workflows }) {
    const body = charging(() => assert.fail('down'))
    const flow = workflows.open('overdue', body)
    await flow.start(value, { id: '1', keepFor: century })
    await eventually('it is parked', async () => (await flow.status('1')).parked !== undefined)
  },
  async resume({ workflows }) {
    assert.match((await workflows.open('overdue').status('1')).parked ?? '', /^charge: .*down/)
    const body = charging(() => {})
    const flow = workflows.open('overdue', body)
    await flow.retry('1')
    assert.deepEqual(await flow.result('1'), value)
  },
}

/** A worker that sizes its claims records the start of a last attempt. */
export const startedLastAttempt: Scenario = {
  since: '0.5',
  isInterrupted: true,
  async begin({ queues }) {
    const queue = queues.open('last attempt')
    await queue.add(1, { attempts: 1 })
    await new Promise((started) => queue.process(() => new Promise(started)))
  },
  async resume({ queues }) {
    const queue = queues.open('last attempt')
    queue.process(() => {})
    const deadJobs = () => queues.overview.jobs('last attempt', { state: 'dead' })
    await eventually('the job dies without running again', async () => (await deadJobs()).jobs.length === 1)
  },
}
