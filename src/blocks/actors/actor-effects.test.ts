import { expect, test } from 'vitest'
import { z } from 'zod'
import {
  type App,
  failureOf,
  keysUnder,
  overriding,
  simulate,
  sleep,
} from '../../core/block/test-bed.test-support.ts'
import { QueueService } from '../queues/queue-service.ts'
import { dataOf } from '../topics/topic-bed.test-support.ts'
import { TopicService } from '../topics/topic-service.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import { ActorService } from './actor-service.ts'

function openOrders(app: App, store = app.store) {
  const topics = new TopicService(app)
  const queue = new QueueService(app).open('mail', { schema: z.number().max(100) })
  const workflow = new TransactionService(app).open<number>('ship')
  const topic = topics.open<number>('placed')
  const orders = new ActorService({ ...app, store, topics: () => topics }).open('orders', {
    state: {},
    targets: [queue, workflow, topic],
    attempts: 2,
    methods: {
      place(self, number: number) {
        self.addJob(queue, number)
        self.startWorkflow(workflow, number)
        self.publish(topic, number)
        if (number < 0) throw new Error('refused')
      },
    },
  })
  return { orders, queue, topic }
}

test('effects happen once and only after a commit, though their host dies before it notes their delivery', async () => {
  await simulate(async (app, bed) => {
    const { orders, queue, topic } = openOrders(app)
    const [jobs, runs]: [number[], number[]] = [[], []]
    queue.process(({ data }) => void jobs.push(data))
    new TransactionService(app).open(
      'ship',
      async (saga, number: number) => await saga.step('note', () => runs.push(number)),
    )
    bed.spawn('first', async (own) => {
      const txn: App['store']['txn'] = (request, options) =>
        request.then?.some(({ op, key }) => op === 'delete' && key.includes('/outbox/'))
          ? new Promise(() => {})
          : own.store.txn(request, options)
      await openOrders(own, overriding(own.store, { txn })).orders.host()
    })
    await failureOf(orders.call('a', 'place', -1))
    for (const number of [1, 2, 3]) await orders.call('a', 'place', number)
    await sleep(app.world, 3_000)
    expect([jobs, runs, await dataOf(topic)]).toEqual([[1], [1], [1]])
    bed.process('first').crash()
    await orders.host()
    await sleep(app.world, 10_000)
    for (const seen of [jobs, runs.toSorted(), await dataOf(topic)]) expect(seen).toEqual([1, 2, 3])
    expect(await keysUnder(app.store, '/althing/actors/orders/outbox/')).toEqual([])
  })
})

test('a job that its dead host has delivered is not added again after its id has become free', () =>
  simulate(async (app, bed) => {
    const { orders, queue } = openOrders(app)
    const jobs: number[] = []
    const worker = queue.process(({ data }) => void jobs.push(data))
    const first = bed.spawn('first', async (own) => {
      const txn: App['store']['txn'] = (request, options) =>
        request.then?.some(({ op, key }) => op === 'delete' && key.includes('/outbox/'))
          ? new Promise(() => {})
          : own.store.txn(request, options)
      await openOrders(own, overriding(own.store, { txn })).orders.host()
    })
    await orders.call('a', 'place', 1)
    await sleep(app.world, 1_000)
    first.crash()
    await worker.close()
    await sleep(app.world, 620_000)
    queue.process(({ data }) => void jobs.push(data))
    await orders.host()
    await sleep(app.world, 5_000)
    expect([jobs, await keysUnder(app.store, '/althing/actors/orders/outbox/')]).toEqual([[1], []])
  }))

test('an effect that its target refuses becomes a dead letter, and later ones go on', async () => {
  await simulate(async (app) => {
    const { orders, queue, topic } = openOrders(app)
    const jobs: number[] = []
    queue.process(({ data }) => void jobs.push(data))
    await orders.host()
    for (const number of [101, 1]) await orders.call('a', 'place', number)
    await sleep(app.world, 5_000)
    expect([jobs, await dataOf(topic)]).toEqual([[1], [101, 1]])
    expect(await orders.deadLetters()).toMatchObject([
      { actor: 'a', type: 'job', target: 'mail', input: '101' },
    ])
    expect(await new ActorService(app).overview()).toMatchObject([{ effects: 0, deadLetters: 1 }])
  })
})

test("a workflow's delay counts from the call, and its priority is passed on", () =>
  simulate(async (app) => {
    const now = () => app.world.clock.wallMs()
    const flow = new TransactionService(app).open('flow', (workflow) => workflow.step('begin', now))
    const starter = new ActorService(app).open('starter', {
      state: {},
      targets: [flow],
      methods: {
        async plan(self) {
          const dueMs = now() + 60_000
          self.startWorkflow(flow, null, { id: 'delay', delay: '1m', priority: 4 })
          self.startWorkflow(flow, null, { id: 'at', at: new Date(dueMs) })
          await sleep(app.world, 2_000)
          return dueMs
        },
        wrong: (self) => self.startWorkflow(flow, null, { priority: 0.5 }),
      },
    })
    await starter.host()
    const dueMs = await starter.call('a', 'plan')
    await expect(starter.call('a', 'wrong')).rejects.toThrow('priority')
    await sleep(app.world, 10_000)
    expect(await flow.status('delay')).toMatchObject({ dueMs, priority: 4 })
    expect(await flow.status('at')).toMatchObject({ dueMs })
    for (const id of ['delay', 'at']) expect(await flow.result(id)).toBeGreaterThanOrEqual(dueMs)
  }))
