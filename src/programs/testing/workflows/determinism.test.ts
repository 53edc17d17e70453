import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { connect, createServer, type AddressInfo } from 'node:net'
import { once } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { reject } from '../../../core/retries/retry-errors.ts'
import type { WorkflowContext } from '../../../blocks/workflows/engine/workflow-context.ts'
import { testWorkflow, type WorkflowTestOptions } from './test-workflow.ts'

const run = (body: (w: WorkflowContext) => Promise<unknown>, options?: WorkflowTestOptions) =>
  testWorkflow(({ althing }) => althing.workflows.open('order', body).run(Date.now()), options)

const afterStep = (call: () => unknown) => async (w: WorkflowContext) => {
  await w.step('first', () => 0)
  await call()
}

test.each<[string, () => unknown, string]>([
  ['Date.now()', () => Date.now(), 'workflow.now()'],
  ['new Date()', () => new Date(), 'workflow.now()'],
  ['performance.now()', () => performance.now(), 'workflow.now()'],
  ['Math.random()', () => Math.random(), 'workflow.random()'],
  ['crypto.randomUUID()', () => crypto.randomUUID(), 'workflow.uuid()'],
  ['crypto.randomUUID()', () => randomUUID(), 'workflow.uuid()'],
  ['setTimeout()', () => new Promise((resolve) => setTimeout(resolve, 1)), 'workflow.sleep()'],
  ['fetch()', () => fetch('data:,hi'), 'workflow.step()'],
  ['fs.existsSync()', () => existsSync('.'), 'workflow.step()'],
])('%s fails a test outside a step, and passes inside one', async (name, call, advice) => {
  const { message } = (await run(afterStep(call)).catch((error: unknown) => error)) as Error
  for (const part of [`order calls ${name} outside a step`, 'determinism.test.ts', advice])
    expect(message).toContain(part)
  await run(async (w) => {
    const inStep = async () => void (await call())
    await w.step('first', inStep, { compensate: inStep })
    await Promise.all([w.step('second', inStep), w.transaction('third', inStep), w.sleep('rest', '1d')])
  })
})

test('it names a write to a connection that was open before', async () => {
  const server = createServer((socket) => socket.resume()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  onTestFinished(() => void (socket.end(), server.close()))
  await once(socket, 'connect')
  await expect(run(afterStep(() => socket.write('select 1')))).rejects.toThrow('socket.write()')
})

test('it names a clock before the first step, and keeps the failure of the test as the cause', async () => {
  await expect(run(() => Promise.reject(reject(`at ${Date.now()}`)))).rejects.toMatchObject({
    message: expect.stringContaining('Date.now()'),
    cause: { code: 'failed' },
  })
})

test("the workflow's own values, dates of a given time and the console are fine", () =>
  run(async (w) => console.debug(...[new Date(w.now()), w.random(), w.uuid()].slice(3))))

test('checkDeterminism: false checks nothing', () => run(afterStep(Math.random), { checkDeterminism: false }))

test('tests that overlap keep their mistakes apart, and leave the globals as they were', async () => {
  const globals = () => [Date, Date.now, Math.random, setTimeout, fetch, process.emit, performance.now]
  const before = globals()
  const bodies = [afterStep(() => Math.random()), afterStep(() => 0)]
  const outcomes = await Promise.allSettled(bodies.map((body) => run(body)))
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'fulfilled'])
  expect(globals().filter((each, i) => each !== before[i])).toEqual([])
})

test('it works under fake timers', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  await run((w) => w.step('first', () => Date.now()))
  await expect(run(afterStep(() => Date.now()))).rejects.toThrow('Date.now()')
})
