import assert from 'node:assert/strict'
import type { Althing } from 'althing'
import { Queue, Worker } from 'althing/bullmq'
import { messageType } from 'althing/messaging'
import { z } from 'zod'
import { eventually } from '../../processes/support/eventually.ts'
import { awkwardKeys, century, type Scenario } from './scenario.ts'

/** Works on a queue until it is empty. Resolves with the data of its jobs, in the order they ran. */
async function workOff({ queues }: Althing, name: string): Promise<readonly unknown[]> {
  const ran: unknown[] = []
  const queue = queues.open(name)
  const worker = queue.process(({ data }) => ran.push(data), { concurrency: 1 })
  await queue.drained()
  await worker.drain()
  return ran
}

export const waitingJobs: Scenario = {
  async begin({ queues }) {
    const queue = queues.open('waiting')
    for (const id of awkwardKeys) await queue.add(id, { id, headers: { from: 'Þór' } })
    await queue.add('high', { priority: 2 })
    await queue.add('highest', { priority: 10 })
    await queue.add('cancelled', { id: 'cancelled' })
    await queue.cancel('cancelled')
  },
  async resume(althing) {
    const { header } = await althing.queues.overview.job('waiting', 'größe')
    assert.deepEqual(header?.['headers'], { from: 'Þór' })
    const queue = althing.queues.open('waiting')
    for (const id of awkwardKeys) assert.equal((await queue.add('duplicate', { id })).isNew, false)
    await queue.add('new')
    assert.deepEqual(await workOff(althing, 'waiting'), ['highest', 'high', ...awkwardKeys, 'new'])
  },
}

export const pausedJobsWithKeys: Scenario = {
  async begin({ queues }) {
    const queue = queues.open('Bestände', { perKey: { concurrency: 1 } })
    for (const data of [1, 2]) for (const key of awkwardKeys) await queue.add(data, { key })
    await queue.pause()
  },
  async resume({ queues }) {
    const summary = (await queues.overview.list()).find(({ name }) => name === 'Bestände')
    assert.deepEqual([summary?.isPaused, summary?.waiting], [true, 2 * awkwardKeys.length])
    const queue = queues.open('Bestände', { perKey: { concurrency: 1 } })
    const ran = new Map(awkwardKeys.map((key) => [key, [] as unknown[]]))
    queue.process(({ header, data }) => ran.get(header.key ?? '')?.push(data), { concurrency: 4 })
    await queue.resume()
    await queue.drained()
    assert.deepEqual(ran, new Map(awkwardKeys.map((key) => [key, [1, 2]])))
  },
}

const keptResults = { keepFor: century } as const

export const endedJobs: Scenario = {
  async begin({ queues }, { version }) {
    // Under its older settings, release 0.7 knows `keepFor` only by this name.
    const options: object = version === '0.7.0' ? { results: { for: century } } : keptResults
    const queue = queues.open<string>('ended', options)
    queue.process(({ id }) => (id === 'done' ? { größe: 42 } : Promise.reject(new Error('no paper'))))
    await (await queue.add('card', { id: 'done' })).result()
    const dead = await queue.add('letter', { id: 'dead', attempts: 2, backoff: { first: '1ms' } })
    await assert.rejects(dead.result())
    await queue.add('parcel', { id: 'retrying', backoff: { first: century, max: century } })
    await eventually('a failure', async () => (await queues.overview.job('ended', 'retrying')).failure)
  },
  async resume({ queues }) {
    const queue = queues.open<string>('ended', keptResults)
    assert.deepEqual(await queue.result('done'), { größe: 42 })
    const { state, attempts, failure } = await queues.overview.job('ended', 'dead')
    assert.deepEqual([state, attempts, failure?.message], ['dead', 2, 'no paper'])
    assert.deepEqual(await queue.replay(), ['dead'])
    queue.process(({ data }) => `printed ${data}`)
    assert.equal(await queue.result('dead'), 'printed letter')
    const retrying = await queues.overview.job('ended', 'retrying')
    assert.deepEqual([retrying.state, retrying.attempts], ['retrying', 1])
  },
}

export const activeJob: Scenario = {
  isInterrupted: true,
  async begin({ queues }) {
    const queue = queues.open('active')
    await queue.add('half done', { id: 'job', backoff: { first: '1ms' } })
    assert.ok(await queue.receive())
  },
  async resume({ queues }) {
    const queue = queues.open('active')
    queue.process(({ data, attempt }) => ({ data, attempt }))
    assert.deepEqual(await queue.result('job'), { data: 'half done', attempt: 2 })
  },
}

export const delayedJobs: Scenario<number | undefined> = {
  async begin({ queues }) {
    const queue = queues.open('delayed')
    await queue.add('far', { id: 'far', delay: century })
    await queue.add('due', { id: 'due', delay: '1s' })
    return (await queues.overview.job('delayed', 'far')).notBeforeMs
  },
  async resume({ queues }, notBeforeMs) {
    const queue = queues.open('delayed')
    queue.process(({ data }) => data)
    assert.equal(await queue.result('due'), 'due')
    // A restarted node also goes by its callers' clocks, which it knows only up to a call's latency.
    const shiftMs = Number((await queues.overview.job('delayed', 'far')).notBeforeMs) - Number(notBeforeMs)
    assert.ok(Math.abs(shiftMs) < 1_000, `the due time has moved by ${shiftMs} ms`)
    assert.equal(await queue.cancel('far'), true)
  },
}

export const dependentJobs: Scenario = {
  async begin({ queues }) {
    const queue = queues.open('dependent')
    const after = [await queue.add('first'), await queue.add('second')]
    await queue.add('last', { after, priority: 10 })
  },
  async resume(althing) {
    assert.deepEqual(await workOff(althing, 'dependent'), ['first', 'second', 'last'])
  },
}

export const repeatedJobs: Scenario = {
  async begin({ queues }) {
    const queue = queues.open('repeated')
    await queue.repeat('often', 'tick', { every: '1s' })
    await queue.repeat('täglich', 'digest', { cron: '0 8 * * *', timeZone: 'Europe/Berlin' })
  },
  async resume({ queues }) {
    const queue = queues.open('repeated')
    assert.deepEqual(
      (await queue.repeats()).map(({ id, everyMs, cron, timeZone }) => [
        id,
        everyMs ?? `${cron} ${timeZone}`,
      ]),
      [
        ['often', 1_000],
        ['täglich', '0 8 * * * Europe/Berlin'],
      ],
    )
    const ran: unknown[] = []
    queue.process(({ data }) => ran.push(data))
    await eventually('the repeated job runs', () => ran.includes('tick'))
    assert.equal(await queue.stopRepeating('often'), true)
  },
}

export const typedJobs: Scenario = {
  async begin({ queues }, { messaging }) {
    const type = messaging.messageType('order.placed', { schema: z.object({ total: z.number() }) })
    await queues.open('typed', { type }).add({ total: 7 }, { id: 'job' })
  },
  async resume({ queues }) {
    const schema = z.object({ total: z.number(), currency: z.string() })
    const breaking = queues.open('mistyped', { type: messageType('order.placed', { schema }) })
    await assert.rejects(breaking.add({ total: 1, currency: 'ISK' }), { code: 'conflict' })
    const type = messageType('order.placed', {
      version: 2,
      schema,
      from: { 1: (old) => ({ ...old, currency: 'EUR' }) },
    })
    const queue = queues.open('typed', { type })
    queue.process(({ data }) => data)
    assert.deepEqual(await queue.result('job'), { total: 7, currency: 'EUR' })
  },
}

export const exchange: Scenario = {
  async begin({ bus }) {
    await bus.exchange('orders').bind('bound', 'orders.*.placed')
    await bus.exchange('orders').publish('orders.eu.placed', 'old')
  },
  async resume(althing) {
    await althing.bus.exchange('orders').publish('orders.us.placed', 'new')
    assert.deepEqual(await workOff(althing, 'bound'), ['old', 'new'])
  },
}

export const bullmqFlow: Scenario = {
  async begin(connection, { bullmq }) {
    const flows = new bullmq.FlowProducer({ connection })
    const children = ['walls', 'roof'].map((name) => ({ name, queueName: name, data: { name } }))
    await flows.add({ name: 'house', queueName: 'houses', opts: { jobId: 'house' }, children })
    const worker = new bullmq.Worker('walls', async ({ data }) => `old ${data.name}`, { connection })
    await new Promise((resolve) => worker.once('completed', resolve))
    await Promise.all([worker.close(), flows.close()])
  },
  async resume(connection) {
    const houses = new Queue('houses', { connection })
    const workers: Worker[] = []
    try {
      assert.equal(await (await houses.getJob('house'))?.getState(), 'waiting-children')
      workers.push(
        new Worker('roof', async ({ data }) => `new ${data.name}`, { connection }),
        new Worker('houses', async (job) => Object.values(await job.getChildrenValues()).sort(), {
          connection,
        }),
      )
      const built = await eventually(
        'the parent ends',
        async () => (await houses.getJob('house'))?.returnvalue ?? false,
      )
      assert.deepEqual(built, ['new roof', 'old walls'])
    } finally {
      await Promise.all([...workers, houses].map((each) => each.close()))
    }
  },
}

export const bullmqRecords: Scenario = {
  async begin(connection, { bullmq }) {
    const queue = new bullmq.Queue('prints', { connection })
    await queue.add('letter', { größe: 4 }, { jobId: 'failed' })
    await queue.addJobLog('failed', 'page 1')
    await queue.updateJobProgress('failed', 50)
    const options = { connection, metrics: { maxDataPoints: 5 } }
    const worker = new bullmq.Worker('prints', () => Promise.reject(new Error('no paper')), options)
    await eventually('a failure', async () => (await queue.getMetrics('failed')).meta.count === 1)
    await worker.close()
    await queue.add('card', {}, { jobId: 'unique', priority: 3, deduplication: { id: 'größe' } })
    await queue.upsertJobScheduler('often', { every: 1_000 }, { name: 'tick' })
    await queue.setGlobalConcurrency(2)
    await queue.setGlobalRateLimit(100, 1_000)
    await queue.close()
  },
  async resume(connection) {
    const queue = new Queue('prints', { connection })
    let worker: Worker | undefined
    try {
      const job = await queue.getJob('failed')
      assert.deepEqual(
        [job?.data, job?.progress, job?.attemptsMade, job?.failedReason],
        [{ größe: 4 }, 50, 1, 'no paper'],
      )
      assert.deepEqual((await queue.getJobLogs('failed')).logs, ['page 1'])
      assert.equal((await queue.getMetrics('failed')).meta.count, 1)
      assert.equal(await queue.getGlobalConcurrency(), 2)
      assert.deepEqual(await queue.getGlobalRateLimit(), { max: 100, duration: 1_000 })
      assert.equal(await queue.getJobState('unique'), 'prioritized')
      assert.equal((await queue.add('duplicate', {}, { deduplication: { id: 'größe' } })).id, 'unique')
      await job?.retry()
      const ran: string[] = []
      worker = new Worker('prints', async ({ name }) => ran.push(name), { connection })
      await eventually('the scheduler goes on', () => ran.filter((name) => name === 'tick').length > 1)
      assert.equal(await queue.removeJobScheduler('often'), true)
      await eventually('the prioritized job runs', () => ran.includes('card'))
      assert.deepEqual(
        ran.filter((name) => name !== 'tick'),
        ['letter', 'card'],
      )
    } finally {
      await worker?.close()
      await queue.close()
    }
  },
}
