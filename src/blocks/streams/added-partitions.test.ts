import { expect, test } from 'vitest'
import { overriding, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { Log } from '../../core/contracts/log.ts'
import { changedLog } from '../topics/changed-log.test-support.ts'
import { TopicService } from '../topics/topic-service.ts'
import { StreamService } from './stream-service.ts'

test('a job stops when partitions are added to its source, but not to its sink', () =>
  simulate(async (app) => {
    const counts = new Map(['in', 'out'].map((name) => [name, 1]))
    for (const name of counts.keys()) await (await app.store.openLog?.())?.create({ name, partitions: 2 })
    const shared: Log['shared'] = {
      appendTimeoutMs: 5_000,
      topic: async (name) => ({ name, partitions: 1 }),
      partitions: async () => counts,
      showOffset: () => {},
    }
    const store = overriding(app.store, { openLog: changedLog(app, () => ({ shared })) })
    const topics = new TopicService({ ...app, store })
    const streams = new StreamService({ ...app, topics })
    const job = await streams.run('copy', (flow) => flow.from(topics.open('in')).to(topics.open('out')))
    let end: unknown = 'running'
    job.done.then(
      () => (end = 'done'),
      (error: unknown) => (end = error),
    )
    counts.set('out', 2)
    await sleep(app.world, 12_000)
    expect(end).toBe('running')
    counts.set('in', 2)
    await sleep(app.world, 12_000)
    expect(end).toMatchObject({ code: 'conflict', details: { topic: 'in' } })
  }))
