// Moving from BullMQ: a queue in use, by a command that is killed again and again.
import { open } from 'althing'
import { Queue as HereQueue, Worker } from 'althing/bullmq'
import { FlowProducer, Queue, Worker as BullWorker } from 'bullmq'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { redisUnavailable, RedisServer } from '../engines/servers/redis-server.ts'
import { Child, command, killAllChildren } from './support/child.ts'
import { eventually } from './support/eventually.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

describe.skipIf(redisUnavailable() !== undefined)('althing queue import', () => {
  let redis: RedisServer
  let connection: { readonly host: string; readonly port: number }

  beforeAll(async () => {
    redis = await RedisServer.start({ appendonly: 'no' })
    const [host = '', port] = redis.address.split(':')
    connection = { host, port: Number(port) }
  })
  afterAll(async () => {
    await killAllChildren()
    await redis.stop()
    removeScratchFolders()
  })

  const importInto = (url: string, queue: string, ...options: string[]): Child =>
    Child.script(command, ['queue', 'import', redis.url, queue, '--url', url, '--json', ...options])

  async function report(child: Child): Promise<unknown> {
    expect(await child.ended).toMatchObject({ code: 0 })
    return JSON.parse(child.lines.at(-1) ?? '')
  }

  test('loses and doubles no job, wherever it was killed, while BullMQ goes on with the queue', async () => {
    const queue = new Queue<number>('busy', { connection })
    const count = 6_000
    const jobs = Array.from({ length: count }, (_, n) => {
      const opts = n % 3 === 1 ? { priority: 1 + (n % 5) } : n % 3 === 2 ? { delay: 1 } : {}
      return { name: 'n', data: n, opts }
    })
    for (let at = 0; at < count; at += 1_000) await queue.addBulk(jobs.slice(at, at + 1_000))
    const done: number[] = []
    const doIt = async ({ data }: { readonly data: number }): Promise<void> => void done.push(data)
    const slowly = { connection, limiter: { max: 1, duration: 5 } }
    const worker = new BullWorker<number>('busy', doIt, slowly)
    const url = `file:${scratchFolder('import')}`
    for (const left of [5_000, 4_000, 2_500, 1_000]) {
      const child = importInto(url, 'busy')
      await eventually('some are moved', async () => (await queue.count()) < left)
      child.signal('SIGKILL')
      await child.ended
    }
    await report(importInto(url, 'busy'))
    await worker.close()
    expect(await queue.getJobCounts('waiting', 'prioritized', 'delayed', 'active')).toEqual({
      ...{ waiting: 0, prioritized: 0, delayed: 0, active: 0 },
    })
    const doneThere = done.length
    expect(doneThere).toBeLessThan(count)
    const here = new Worker<number>('busy', doIt, { connection: url, concurrency: 50 })
    here.on('error', () => {})
    await eventually('all are done', () => done.length >= count)
    await here.close()
    await queue.close()
    expect(done.toSorted((a, b) => a - b)).toEqual(jobs.map(({ data }) => data))
  })

  test('moves a job whose number the queue here has given too', async () => {
    const url = `file:${scratchFolder('numbers')}`
    for (const queue of [
      new Queue('numbers', { connection }),
      new HereQueue('numbers', { connection: url }),
    ]) {
      await queue.add('n', {})
      await queue.close()
    }
    await report(importInto(url, 'numbers'))
    await using here = new HereQueue('numbers', { connection: url })
    expect(await here.count()).toBe(2)
  })

  test('keeps what is known of each job, and names those that stay', async () => {
    const queue = new Queue('mixed', { connection })
    const flows = new FlowProducer({ connection })
    const failing = new BullWorker('mixed', async () => Promise.reject(new Error('no')), { connection })
    const tried = await queue.add('tried', {}, { attempts: 5, backoff: 3_600_000 })
    await queue.add('dead', {})
    await eventually('both have failed', async () => {
      const { failed, delayed } = await queue.getJobCounts('failed', 'delayed')
      return failed === 1 && delayed === 1
    })
    await failing.close()
    await queue.add('plain', { deep: ['ä', null] }, { attempts: 3, removeOnComplete: true })
    await queue.add('own', 1, { jobId: 'mine', priority: 7 })
    await queue.add('later', 2, { delay: 7_200_000 })
    await queue.add('large', 'x'.repeat(1024 * 1024))
    await queue.add('patient', 3, { attempts: 1_000_000, priority: 8, lifo: true })
    await queue.upsertJobScheduler('nightly', { pattern: '0 3 * * *' }, { name: 'tick' })
    await flows.add({ name: 'p', queueName: 'mixed', children: [{ name: 'c', queueName: 'mixed' }] })
    const scores = (await redis.command('zrange', 'bull:mixed:delayed', '0', '-1', 'withscores')) as string[]
    const dueMs = scores.flatMap((score, i) => (i % 2 === 1 ? [Math.floor(Number(score) / 4096)] : []))

    const url = `file:${scratchFolder('mixed')}`
    const expected = {
      moved: { waiting: 1, prioritized: 2, delayed: 2 },
      left: { active: 0, completed: 0, failed: 1, schedulers: 1, tied: 2, unfit: 1 },
    }
    const before = await queue.getJobCounts()
    expect(await report(importInto(url, 'mixed', '--dry-run'))).toEqual(expected)
    expect(await queue.getJobCounts()).toEqual(before)
    expect(await report(importInto(url, 'mixed', '--to', 'here'))).toEqual(expected)
    expect(await report(importInto(url, 'mixed', '--to', 'here'))).toMatchObject({
      moved: { waiting: 0, prioritized: 0, delayed: 0 },
    })

    await using althing = await open(url)
    await using here = new HereQueue('here', { connection: althing })
    const jobs = await here.getJobs(['waiting', 'prioritized', 'delayed'], 0, -1, true)
    expect(jobs).toMatchObject([
      { name: 'plain', data: { deep: ['ä', null] }, opts: { attempts: 3, removeOnComplete: true } },
      { id: 'mine', name: 'own', data: 1, priority: 7 },
      { name: 'patient', data: 3, opts: { attempts: 1_000_000 } },
      { id: tried.id, name: 'tried', attemptsMade: 1, opts: { attempts: 5 } },
      { name: 'later', data: 2 },
    ])
    // The job of the scheduler is delayed too, and stays.
    expect(dueMs).toEqual(
      expect.arrayContaining(jobs.slice(3).map(({ timestamp, delay }) => timestamp + delay)),
    )
    await Promise.all([queue.close(), flows.close()])
  })
})
