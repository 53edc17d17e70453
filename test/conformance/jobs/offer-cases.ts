import { expect, onTestFinished } from 'vitest'
import { putJson } from '../../../src/core/block/key-operations.ts'
import type { JobEventBatch } from '../../../src/core/contracts/job-store.ts'
import { waitFor } from '../../levels/wait-for.ts'
import type { Cases, Scene } from './scene.ts'

const placeOf = async (s: Scene, worker: string, most = 1) =>
  (await s.command({ type: 'claim', queue: s.queue, worker, most, wantsOffers: true })).idle

/** The worker `a` is gone. */
async function enlist(s: Scene) {
  await s.add({ id: 'first', state: 'completed' })
  await s.store.txn({
    then: ['b', 'c', 'd'].map((name) => putJson(`/althing/queues/${s.queue}/members/${name}`, {})),
  })
  for (const worker of ['a', 'b', 'c', 'd']) expect(await placeOf(s, worker)).toBe('newest')
}

export const offerCases: Cases = {
  async 'a job is offered to one idle worker that is still a member'(s) {
    const heard = new Set<string>()
    onTestFinished(s.jobs.listen(s.queue, (notice) => heard.add(notice), 'b'))
    await waitFor(() => expect(heard.size).toBe(2))
    await enlist(s)
    heard.clear()
    await s.add('job')
    await waitFor(() => expect(heard).toContain('work'))
    await s.claimOne()
    expect([await placeOf(s, 'c'), await placeOf(s, 'b')]).toEqual(['listed', 'newest'])
    await s.change({ id: 'job', state: 'cancelled' })
    await waitFor(() => expect(heard).toContain('taken'))
  },
  async 'a worker without a free slot passes its offer on'(s) {
    await enlist(s)
    await s.add({ id: 'job', key: 'k' })
    expect(await placeOf(s, 'b', 0)).toBe('unlisted')
    await s.claimOne()
    expect([await placeOf(s, 'c'), await placeOf(s, 'd')]).toEqual(['newest', 'listed'])
  },
  async 'the end of one job can be followed alone, also from an earlier position'(s) {
    await s.add('1', '11', '12')
    const over = new AbortController()
    const follow = (after?: string) =>
      s.jobs.events(s.queue, { endOf: '1', after, signal: over.signal })[Symbol.asyncIterator]()
    const live = follow()
    const { position } = (await live.next()).value as JobEventBatch & { kind: 'watching' }
    const ending = live.next()
    await s.claim()
    for (const id of ['12', '1', '11']) await s.change({ id, state: 'removed', event: `result of ${id}` })
    const resumed = follow(position)
    await resumed.next()
    for (const { value } of [await ending, await resumed.next()])
      expect(value).toMatchObject({
        events: [{ id: '1', from: 'active', to: 'removed', text: 'result of 1' }],
      })
    over.abort()
    await Promise.all([live.return?.(), resumed.return?.()])
  },
}
