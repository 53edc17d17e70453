import { expect, test, vi } from 'vitest'
import { type App, simulate } from '../../core/block/test-bed.test-support.ts'
import { refusal } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { withLinks } from './queue-link.ts'
import { QueueOverview } from './queue-overview.ts'
import { QueueService } from './queue-service.ts'

async function backlog(app: App, length: number) {
  const queues = new QueueService(app)
  const queue = queues.open('mails')
  const ids = Array.from({ length }, (_, i) => `mail/${i}`)
  await queue.addMany(ids.map((id, i) => ({ id, data: i, key: i % 2 === 0 ? 'issue-1' : 'issue-12' })))
  return { queue, ids, overview: queues.overview }
}

test('a purge of waiting jobs outruns a worker, and reports no job that has started', () =>
  simulate(async (app) => {
    const { queue, ids, overview } = await backlog(app, 600)
    const started: string[] = []
    queue.process(({ id }) => void started.push(id), { concurrency: 10, prefetch: 0 })
    await queue.result('mail/0')
    const purged = await overview.purge('mails', { state: 'waiting' })
    await queue.drained()
    expect(purged).toEqual(ids.filter((id) => !started.includes(id)))
    expect(purged.length).toBeGreaterThan(200)
  }))

test('simultaneous cancellations share their reads', () =>
  simulate(async (app) => {
    const { ids } = await backlog(app, 200)
    await withLinks(app.store, app.world, async (links) => {
      const overview = new QueueOverview(app.store, app.world, links)
      const reads = vi.spyOn(links.jobs, 'get')
      expect(await Promise.all(ids.map((id) => overview.cancel('mails', id)))).not.toContain(false)
      expect(reads.mock.calls.length).toBeLessThan(ids.length / 4)
    })
  }))

test('each simultaneous cancellation gets its own answer', () =>
  simulate(async (app) => {
    const { queue } = await backlog(app, 3)
    const calls = ['mail/0', 'mail/1', 'mail/1', '', 'unknown', 'mail/2'].map((id) =>
      queue.cancel(id).catch(({ code }) => code),
    )
    expect(await Promise.all(calls)).toEqual([true, true, false, 'invalid-argument', false, true])
  }))

test('a refusal for one job fails only its own cancellation', () =>
  simulate(async (app) => {
    const { ids } = await backlog(app, 100)
    await withLinks(app.store, app.world, async (links) => {
      const overview = new QueueOverview(app.store, app.world, links)
      const get = links.jobs.get.bind(links.jobs)
      vi.spyOn(links.jobs, 'get').mockImplementation((queue, wanted, call) =>
        wanted.includes('mail%2F20')
          ? Promise.reject(refusal('permission-denied', 'no'))
          : get(queue, wanted, call),
      )
      const answers = await Promise.all(
        ids.map((id) => overview.cancel('mails', id).catch(({ code }) => code)),
      )
      expect(answers).toEqual(ids.map((id) => id !== 'mail/20' || 'permission-denied'))
    })
  }))

test('a key selects exactly its jobs', () =>
  simulate(async (app) => {
    const { overview } = await backlog(app, 4)
    expect(await overview.purge('mails', { state: 'waiting', key: 'issue-1' })).toEqual(['mail/0', 'mail/2'])
    await expect(overview.purge('mails', { key: 12 as never })).rejects.toThrow('must be a string')
  }))

test('the jobs that a hold has postponed can be found by key, and released', () =>
  simulate(async (app) => {
    const { queue, overview } = await backlog(app, 4)
    for (const key of ['issue-1', 'issue-12']) await queue.hold('1d', { key })
    queue.process(() => {})
    await pause(app.world, 5_000)
    await queue.liftHold({ key: 'issue-1' })
    const released: string[] = []
    for await (const { id } of overview.jobs('mails', { state: 'delayed', key: 'issue-1' }))
      if (await queue.reschedule(id, { delay: 0 })) released.push(id)
    expect(released).toEqual(['mail/0', 'mail/2'])
    for (const id of released) await queue.result(id, { timeout: '1m' })
  }))
