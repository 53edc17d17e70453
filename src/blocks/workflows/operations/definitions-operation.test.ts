import { expect, test } from 'vitest'
import type { OperationContext } from '../../../core/block/operation.ts'
import { type App, simulate, sleep } from '../../../core/block/test-bed.test-support.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import { QueueService } from '../../queues/queue-service.ts'
import { operations } from './workflow-operations.ts'
import { TransactionService } from '../../transactions/transaction-service.ts'

async function definitionsOf(app: App) {
  await sleep(app.world, 1_000)
  return await operations.definitions.run(app as unknown as OperationContext, {}, {})
}

async function workersByName(app: App): Promise<[string, number][]> {
  return (await definitionsOf(app)).definitions.map(({ name, workers }) => [name, workers.length])
}

test('a definition shows with its counts by state, whether it has runs, workers or both', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    expect(await workersByName(app)).toEqual([])
    const orders = service.open(
      'order',
      async (workflow, how: string) => {
        if (how === 'wait') await workflow.waitFor('paid')
        if (how === 'fail') throw reject('declined')
      },
      { perKey: { concurrency: 1 } },
    )
    for (const how of ['pass', 'pass', 'pass', 'fail', 'wait', 'wait']) await orders.start(how)
    service.open('eu/idle 李', async () => {})
    await service.open('abandoned').start(null)
    new QueueService(app).open('mails').process(() => {})

    const answer = await definitionsOf(app)
    const worker = { program: expect.any(String), version: expect.stringMatching(/^\d+\./) }
    expect(answer.definitions).toMatchObject([
      { name: 'abandoned', running: 1, completed: 0, workers: [] },
      { name: 'eu/idle 李', running: 0, completed: 0, capped: [], workers: [worker] },
      { name: 'order', kind: 'workflow', running: 2, completed: 3, aborted: 1, parked: 0, workers: [worker] },
    ])
    expect(operations.definitions.show?.(answer, {}, 0)).toMatch(/^order +2 +0 +0 +0 +3 +1 +0 +1$/m)
  }))

test('a definition without runs goes with its last worker', () =>
  simulate(async (app) => {
    const idle = new TransactionService(app).open('idle', async () => {})
    expect(await workersByName(app)).toEqual([['idle', 1]])
    await idle.close()
    expect(await workersByName(app)).toEqual([])
  }))

test("the workers of a choreography's steps are its own, unlike those of a workflow with a longer name", () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    const step = { run: () => {} }
    await service.choreography('trip', ['book', 'pay'], { book: step, pay: step }).run(null)
    await service.open('bill').start(null)
    service.open('bill/eu', async () => {})
    expect(await workersByName(app)).toEqual([
      ['bill', 0],
      ['bill/eu', 1],
      ['trip', 1],
    ])
  }))

test('a completion hook is no definition, but a workflow with such a name is', () =>
  simulate(async (app) => {
    const service = new TransactionService(app)
    service.open('checkout', async () => {}).onEnd('close', () => {})
    await service.open('film/endings/happy', async () => {}).run(null)
    expect(await workersByName(app)).toEqual([
      ['checkout', 1],
      ['film/endings/happy', 1],
    ])
  }))
