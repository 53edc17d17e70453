import { expect, test } from 'vitest'
import { ownedBy } from '../../core/block/owned-work.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { QueueEnd } from './bridges/queue-end.ts'
import type { Queue } from './queue.ts'
import { QueueService } from './queue-service.ts'

type Add = (queue: Queue<string>, app: App) => Promise<unknown>
const job = { id: 'größe/1', delay: '2s' } as const

/** The jobs that run if `add` follows a cancellation. */
async function runsAfter(app: App, add: Add): Promise<string[]> {
  const queue = new QueueService(app).open<string>('reminders')
  const runs: string[] = []
  queue.process(({ data }) => runs.push(data))
  await queue.add('Monday', job)
  await queue.cancel(job.id)
  await add(queue, app)
  await sleep(app.world, 5_000)
  return runs
}

const ownAdds: Record<string, Add> = {
  add: (queue) => queue.add('Tuesday', job),
  'simultaneous adds': (queue) => Promise.all([queue.add('Tuesday', job), queue.add('Tuesday', job)]),
  addMany: (queue) => queue.addMany(['Tuesday', 'Friday'].map((data) => ({ ...job, data }))),
  async writes(queue, { store }) {
    const { compare, then } = await queue.writes('Tuesday', job)
    await store.txn({ compare, then })
  },
}

test.each(Object.entries(ownAdds))('%s replaces a cancelled job', (_, add) =>
  simulate(async (app) => expect(await runsAfter(app, add)).toEqual(['Tuesday'])),
)

test.each<[string, Add]>([
  ['a bridge', (queue) => new QueueEnd(queue).send({ id: job.id, data: 'Monday', header: { atMs: 0 } })],
  ['an actor', (queue) => queue.add('Monday', { ...job, [ownedBy]: {} } as never)],
])('a repeated delivery by %s brings no cancelled job back', (_, add) =>
  simulate(async (app) => expect(await runsAfter(app, add)).toEqual([])),
)

test('a waiter hears of the cancellation, and the replacement keeps its id once it has completed', () =>
  simulate(async (app) => {
    const queue = new QueueService(app).open<string>('reminders')
    queue.process(({ data }) => data)
    const first = (await queue.add('Monday', job)).result().catch((error: unknown) => error)
    await sleep(app.world, 500)
    await queue.cancel(job.id)
    expect(await first).toMatchObject({ code: 'aborted' })
    expect(await (await queue.add('Tuesday', job)).result()).toBe('Tuesday')
    expect((await queue.add('Friday', job)).isNew).toBe(false)
  }))
