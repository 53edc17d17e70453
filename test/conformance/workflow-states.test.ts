// A status, a search, the command and the SQL view must give each run the same state.
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { reject, type WorkflowContext } from '../../src/blocks/workflows/index.ts'
import { workflowStates } from '../../src/blocks/workflows/model/workflow-status.ts'
import { formatStatus } from '../../src/blocks/workflows/operations/format-runs.ts'
import { open } from '../../src/index.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { poolOn } from './sql/library-cases.ts'

const isAbsent = postgresUnavailable() !== undefined
let server: PostgresServer

beforeAll(async () => {
  if (!isAbsent) server = await PostgresServer.start()
})
afterAll(() => server?.stop())

/** Each run has the id of the state that it comes to. */
async function body(workflow: WorkflowContext): Promise<void> {
  const { id } = workflow
  const compensate = () => (id === 'compensating' ? Promise.reject(new Error('not yet')) : undefined)
  await workflow.step('book', () => {}, { compensate, backoff: { first: '1h' } })
  if (id === 'parked') throw new TypeError('a bug')
  if (id === 'failed' || id === 'compensating') throw reject('sold out')
  if (id !== 'completed') await workflow.waitFor('never')
}

test.for(['memory', 'postgres'])('each run has one state everywhere, on %s', async (engine, { skip }) => {
  if (engine === 'postgres' && isAbsent) skip()
  const url = engine === 'memory' ? 'memory:' : server.url
  await using althing = await open(url, { timeout: '1m', logger: { log() {} } })
  const trips = althing.workflows.open('trip', body, { perKey: { concurrency: 1 } })
  for (const id of ['running', ...workflowStates]) {
    const key = id === 'running' || id === 'queued' ? 'one' : undefined
    await trips.start(null, { id, key, timeout: id === 'timed-out' ? 1 : undefined })
  }
  await trips.cancel('cancelled')
  await trips.terminate('terminated')
  const statuses = () => Promise.all(workflowStates.map((id) => trips.status(id)))
  await expect
    .poll(async () => (await statuses()).map(({ runState }) => runState), { timeout: 60_000 })
    .toEqual(workflowStates)

  for (const state of workflowStates)
    expect((await althing.workflows.search({ state })).runs.map(({ id }) => id)).toEqual([state])
  for (const status of await statuses())
    expect(formatStatus({ ...status, id: 'a' }).split('\n')[0]).toContain(status.runState)
  if (engine === 'memory') return

  const pool = poolOn(url, 1)
  onTestFinished(() => pool.end())
  const { rows } = await pool.query('select count(*)::int from althing.workflow_runs where id = state')
  expect(rows).toEqual([{ count: workflowStates.length }])
})
