import { expect } from 'vitest'
import { waitFor } from '../../levels/wait-for.ts'
import { type Cases, hourMs, idsOf } from './scene.ts'

/** Which job starts when. */
export const lineCases: Cases = {
  async 'jobs start by priority, then by their place'(s) {
    await s.add('z', 'y', { id: 'low', priority: -(2 ** 31) }, { id: 'high', priority: 2 ** 31 - 1 })
    await s.add({ id: 'front', place: 'front' }, { id: 'blocked', state: 'blocked' })
    const order = ['high', 'front', 'z', 'y', 'low']
    expect(await s.listed('waiting')).toEqual(order)
    expect(await s.claimed()).toEqual(order)
    expect(await s.claimed()).toEqual([])
  },
  async 'a delayed job starts when it is due, at the place it asked for'(s) {
    const due = { state: 'delayed', atMs: 1 } as const
    await s.add({ id: 'back', ...due, place: 'back-when-due' }, { id: 'kept', ...due }, 'plain')
    await s.add(
      { id: 'front', ...due, place: 'front-when-due' },
      { id: 'far', state: 'delayed', delayMs: hourMs },
    )
    const { jobs, retryAfterMs } = await s.claim()
    expect(idsOf(jobs)).toEqual(['front', 'kept', 'plain', 'back'])
    expect(retryAfterMs).toBeGreaterThan(0)
    expect(retryAfterMs).toBeLessThanOrEqual(hourMs + 1)
    await s.change({ id: 'far', state: 'delayed', delayMs: 30 })
    await waitFor(async () => expect(await s.claimed()).toEqual(['far']))
  },
  async 'a pause and a hold stop claims until they end'(s) {
    await s.add({ id: 'a', state: 'delayed', atMs: 1 })
    await s.configure({ isPaused: true })
    expect([await s.claimed(), await s.listed('waiting')]).toEqual([[], ['a']])
    await s.configure({ isPaused: false, holdMs: hourMs })
    expect(await s.claimed()).toEqual([])
    expect((await s.status()).heldForMs).toBeGreaterThan(0)
    await s.configure({ holdMs: 0 })
    expect(await s.claimed()).toEqual(['a'])
  },
  async 'the concurrency holds over all workers'(s) {
    await s.add('a', 'b', 'c', 'd')
    await s.claim(1, 'first')
    await s.configure({ limits: { concurrency: 2 } })
    expect(await s.claimed(5, 'second')).toEqual(['b'])
    expect((await s.status()).workers).toEqual({ first: 1, second: 1 })
    expect(await s.listed('active', { worker: 'second' })).toEqual(['b'])
    await s.change({ id: 'a', state: 'dead' })
    expect(await s.claimed()).toEqual(['c'])
  },
  async 'keys take turns, and the jobs without a key with them'(s) {
    for (const key of ['a', 'b', '']) await s.add(...[1, 2, 3].map((n) => ({ id: `${key}${n}`, key })))
    for (const n of [1, 2]) expect((await s.claimed(3)).sort()).toEqual([`${n}`, `a${n}`, `b${n}`])
  },
  async 'a key keeps its order over a retry, and holds up no other'(s) {
    await s.configure({ limits: { perKey: { concurrency: 1 } } })
    await s.add({ id: 'a1', key: 'a' }, { id: 'a2', key: 'a' })
    expect(await s.claimed()).toEqual(['a1'])
    await s.change({ id: 'a1', state: 'delayed', delayMs: hourMs })
    await s.add({ id: 'b1', key: 'b' }, 'x', 'y')
    expect((await s.claimed()).sort()).toEqual(['b1', 'x', 'y'])
    await s.change({ id: 'a1', state: 'delayed', atMs: 1 })
    expect(await s.claimed()).toEqual(['a1'])
    await s.configure({ limits: {} })
    expect(await s.claimed()).toEqual(['a2'])
  },
  async 'rates count starts, of the queue and of each key'(s) {
    await s.configure({
      limits: { rate: { max: 3, perMs: hourMs }, perKey: { rate: { max: 1, perMs: hourMs } } },
    })
    await s.add({ id: 'a1', key: 'a' })
    expect((await s.claim()).isRated).toBe(true)
    await s.change({ id: 'a1', state: 'removed' })
    await s.add({ id: 'a2', key: 'a' }, 'x', 'y', 'z')
    expect(await s.claimed()).toEqual(['x', 'y'])
    await s.change({ id: 'x', state: 'completed' }, { id: 'y' })
    expect(await s.claim()).toMatchObject({ jobs: [], retryAfterMs: expect.any(Number) })
    await s.configure({ holdMs: 0 })
    expect(await s.claimed()).toEqual(['z'])
    await s.configure({ resetKey: 'other' })
    expect(await s.claimed()).toEqual([])
    await s.configure({ resetKey: 'a' })
    expect(await s.claimed()).toEqual(['a2'])
  },
  async 'a shorter window applies at once to the starts of a longer one'(s) {
    const limitsOf = (perMs: number) => ({ rate: { max: 1, perMs }, perKey: { rate: { max: 1, perMs } } })
    await s.configure({ limits: limitsOf(1_000 * hourMs) })
    await s.add({ id: 'a', key: 'k' }, { id: 'b', key: 'k' })
    await s.claimOne()
    await s.change({ id: 'a', state: 'removed' })
    expect(await s.claimed()).toEqual([])
    await s.configure({ limits: limitsOf(20) })
    await waitFor(async () => expect(await s.claimed()).toEqual(['b']))
  },
  async 'a start ages only once its job has changed'(s) {
    await s.configure({ limits: { rate: { max: 1, perMs: 20 } } })
    await s.add('a', 'b')
    const { atMs } = await s.claimOne()
    await waitFor(async () => expect((await s.status()).nowMs).toBeGreaterThan(atMs + 50))
    expect(await s.claimed()).toEqual([])
    await s.change({ id: 'a' })
    await waitFor(async () => expect(await s.claimed()).toEqual(['b']))
  },
  async 'workers hear of new work, and of a job that was taken from them'(s) {
    const heard = new Set<string>()
    const stop = s.jobs.listen(s.queue, (notice) => heard.add(notice))
    const expectNotice = async (notice: string, cause: () => Promise<unknown>) => {
      await s.claim()
      heard.clear()
      await cause()
      await waitFor(() => expect(heard).toContain(notice))
    }
    await waitFor(() => expect(heard.size).toBe(2))
    await s.configure({ limits: { concurrency: 1 } })
    await expectNotice('work', () => s.add('a', 'b'))
    await expectNotice('work', () => s.change({ id: 'a', state: 'completed' }))
    await expectNotice('taken', () => s.change({ id: 'b', state: 'cancelled' }))
    await expectNotice('work', () => s.add({ id: 'c', state: 'delayed', delayMs: hourMs }))
    stop()
  },
}
