import { expect } from 'vitest'
import { prefixRange } from '../../../src/core/base/bytes.ts'
import { isAbsent, isPresent, putJson } from '../../../src/core/block/key-operations.ts'
import { fenceCompare } from '../../../src/core/contracts/fenced-txn.ts'
import { type Compare, limitsOf } from '../../../src/core/contracts/store.ts'
import { type Cases, hourMs, idsOf, Scene } from './scene.ts'
import { QueueKeys } from '../../../src/blocks/queues/queue-keys.ts'

const holds = async ({ store }: Scene, compare: Compare) =>
  (await store.txn({ compare: [compare] })).succeeded

/** What is stored of a job, and what commits with it. */
export const recordCases: Cases = {
  async 'texts come back as they were given'(s) {
    const body = '{"a":"\\u0000"}\nÞór 😀 \'"\\,{NULL}\t\r\u0001'
    await s.add({ id: 'a%2Fb', body, note: body }, { id: '__proto__', key: 'NULL', body: 'NULL' })
    expect(await s.get('a%2Fb')).toMatchObject({
      body,
      note: body,
      state: 'waiting',
      attempts: 0,
      worker: '',
    })
    expect(await s.get('__proto__')).toMatchObject({ key: 'NULL', body: 'NULL', note: '' })
  },
  async 'the largest job can end with the largest result'(s) {
    const body = 'x'.repeat(limitsOf(s.store.capabilities).valueBytesMax - 32 * 1024)
    await s.add({ id: 'a', body })
    expect((await s.claimOne()).body.length).toBe(body.length)
    await s.change({ id: 'a', state: 'completed', body: '', note: body })
    expect((await s.get('a'))?.note.length).toBe(body.length)
    await s.change({ id: 'a', state: 'removed' })
  },
  async 'an id names one job, and numbers skip those that are taken'(s) {
    expect(await s.add('2', '2', {}, {})).toEqual(['2', undefined, '1', '3'])
    await s.configure({ lastNumber: 10 })
    expect(await s.add({})).toEqual(['11'])
    const unique = { uniqueForMs: hourMs }
    await s.add(
      { id: 'dead', state: 'dead', ...unique },
      { id: 'unique', state: 'completed', ...unique },
      { id: 'old', state: 'cancelled' },
    )
    expect(await s.add('dead')).toEqual([undefined])
    const again = ['dead', 'unique', 'old', '2'].map((id) => ({ id, replacesEnded: true }))
    expect(await s.add(...again)).toEqual(['dead', undefined, 'old', undefined])
    expect([
      await holds(s, isAbsent(new QueueKeys(s.queue).jobKey('unique'))),
      await holds(s, isAbsent(new QueueKeys(s.queue).jobKey('other'))),
    ]).toEqual([false, true])
  },
  async 'a delivery that has ended can change nothing, and its fence fails'(s) {
    await s.add('a')
    const { revision } = await s.store.txn({ then: [putJson(s.queue, 1)] })
    const first = await s.claimOne()
    expect(first.fence.token).toBeGreaterThan(revision)
    await s.change({ id: 'a', ifDelivery: first.delivery, note: 'half' })
    expect(await holds(s, fenceCompare(first.fence))).toBe(true)
    expect((await s.store.range({ key: first.fence.key })).kvs[0]?.createRevision).toBe(first.fence.token)
    // In one call, so that the job never rests between its deliveries.
    const claim = { type: 'claim', queue: s.queue, worker: 'w', most: 1 } as const
    await s.step({ commands: [s.changing({ id: 'a', state: 'waiting' }), claim] })
    expect(await holds(s, fenceCompare(first.fence))).toBe(false)
    await s.change({ id: 'a', state: 'removed' })
    await s.add('a')
    const next = await s.claimOne()
    expect(next.fence.token).toBeGreaterThan(first.fence.token)
    expect((await s.status()).lastToken).toBeGreaterThanOrEqual(next.fence.token)
    expect(await s.change({ id: 'a', ifDelivery: first.delivery, state: 'dead' })).toEqual([false])
    expect(await s.change({ id: 'a', ifVersion: first.version, state: 'dead' })).toEqual([false])
    expect(await s.change({ id: 'a', ifDelivery: next.delivery, state: 'completed' })).toEqual([true])
    expect(await holds(s, fenceCompare(next.fence))).toBe(false)
  },
  async 'an atomic step spans queues and the store, and a refused one harms no other'(s) {
    const other = new Scene(s.store, s.jobs, `${s.queue}-other`)
    const key = `${s.queue}/key`
    const then = [putJson(key, 1)]
    const replies = await s.jobs.run([
      { commands: [s.adding('a')], unlessKeysIn: prefixRange(key) },
      { commands: [other.adding('no'), s.adding('a')], isAtomic: true },
      { commands: [s.changing({ id: 'a', ifState: ['active'] })], txn: { compare: [], then } },
      { commands: [s.adding('no')], txn: { compare: [isPresent(key)], then: [] } },
      { commands: [s.adding('no')], txn: { compare: [], then: [putJson(key, 1, 987_654_321)] } },
      { commands: [s.adding('b'), other.adding('b')], txn: { compare: [], then } },
      { commands: [s.adding('c')], txn: { compare: [isPresent(key)], then: [putJson(key, 2)] } },
      { commands: [s.adding('no')], unlessKeysIn: prefixRange(key) },
    ])
    expect(replies.map(({ refused = '-' }) => refused).join(' ')).toBe('- job job compare error - - keys')
    expect([await s.listed('waiting'), await other.listed('waiting')]).toEqual([['a', 'b', 'c'], ['b']])
    expect((await s.store.range({ key })).kvs[0]?.version).toBe(2)
  },
  async 'a job can end under its own fence'(s) {
    await s.add('a')
    const txn = { compare: [fenceCompare((await s.claimOne()).fence)], then: [putJson(s.queue, 1)] }
    const end = { commands: [s.changing({ id: 'a', state: 'completed' })], txn }
    expect((await s.jobs.run([end, end])).map(({ refused }) => refused)).toEqual([undefined, 'compare'])
  },
  async 'a step that is not atomic may be of any size, and pages cover all of it'(s) {
    const ids = Array.from({ length: 150 }, (_, i) => `job-${150 - i}`)
    expect(await s.add(...ids)).toEqual(ids)
    const seen: string[] = []
    let cursor: string | undefined
    do {
      const page = await s.jobs.list(s.queue, { state: 'waiting', limit: 64, cursor })
      seen.push(...idsOf(page.jobs))
      cursor = page.cursor
    } while (cursor !== undefined)
    expect(seen).toEqual(ids)
    expect(await s.listed('waiting', { isDescending: true, offset: 1, limit: 2 })).toEqual(['job-2', 'job-3'])
  },
  async 'a trim takes the oldest, and spares those that are still unique'(s) {
    const state = 'completed'
    await s.add({ id: 'unique', state, atMs: 1, uniqueForMs: hourMs }, { id: 'old', state, atMs: 2 })
    await s.add(...['c', 'b', 'a'].map((id) => ({ id, state }) as const))
    expect(await s.trim({ ageMs: hourMs })).toEqual(['old'])
    expect(await s.trim({ keep: 1, most: 1 })).toEqual(['c'])
    expect(await s.trim({ keep: 1 })).toEqual(['b'])
    expect(await s.listed(state)).toEqual(['unique', 'a'])
  },
  async 'a queue exists from its first change until it is dropped'(s) {
    await s.claim()
    expect(await s.jobs.queues()).not.toContain(s.queue)
    await s.configure({ meta: { a: '1', b: '2' } })
    await s.configure({ meta: { a: null } })
    expect((await s.status()).meta).toEqual({ b: '2' })
    expect(await s.jobs.queues()).toContain(s.queue)
    await s.command({ type: 'drop', queue: s.queue })
    expect(await s.jobs.queues()).not.toContain(s.queue)
  },
  async 'events come in order, and resume after any of them'(s) {
    await s.add({ id: 'before', state: 'blocked' })
    const following = await s.follow()
    await s.add({ id: 'a', event: 'hello' }, 'b')
    await s.claim(1)
    await s.change({ id: 'a', note: 'silent' })
    await s.change({ id: 'a', event: 'half' })
    await s.change({ id: 'a', state: 'removed' })
    const events = await following.end()
    expect(events.map(({ id, from, to, text }) => [id, from, to, text])).toEqual([
      ['a', undefined, 'waiting', 'hello'],
      ['b', undefined, 'waiting', ''],
      ['a', 'waiting', 'active', 'w'],
      ['a', 'active', 'active', 'half'],
      ['a', 'active', 'removed', ''],
    ])
    expect(await (await s.follow(events[0]?.position)).end()).toEqual(events.slice(1))
  },
}
