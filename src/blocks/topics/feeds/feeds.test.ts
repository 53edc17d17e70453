import { describe, expect, test } from 'vitest'
import { AlthingError } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { putJson } from '../../../core/block/key-operations.ts'
import {
  type App,
  eventually,
  overriding,
  simulate,
  sleep,
} from '../../../core/block/test-bed.test-support.ts'
import { bytesCodec } from '../../../core/store/codecs.ts'
import { TypedStore } from '../../../core/store/typed-store.ts'
import { all, changedLog, topicsOf } from '../changed-log.test-support.ts'
import type { TopicService } from '../topic-service.ts'

const users = { prefix: '/users/', ttl: '1s' } as const
const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)

/** The topic's messages as `ann=1`, and as `ann` for a delete. */
async function changes(topics: TopicService): Promise<string[]> {
  const messages = await all(topics.open('users').read({ until: 'end' }))
  return messages.map(
    ({ key = '', data }) =>
      key.slice('/users/'.length) + (data === undefined ? '' : `=${JSON.stringify(data)}`),
  )
}

function untilChanges({ world }: App, topics: TopicService, expected: readonly string[]): Promise<void> {
  return eventually(world, async () => expect(await changes(topics)).toEqual(expected))
}

async function compactAll(store: Store): Promise<void> {
  await store.compact((await store.txn({ then: [putJson('/other', 0)] })).revision)
}

/** Writes `/users/1` and so on, at fewer revisions than keys. */
async function putMany(store: Store, count: number): Promise<void> {
  for (let at = 0; at < count; at += 100)
    await store.txn({ then: upTo(100).map((n) => putJson(`/users/${at + n}`, 0)) })
}

describe('a feed', () => {
  test('publishes the content, then each change with its revision, once from any number of processes', () =>
    simulate(async (app) => {
      const [store, topics] = [new TypedStore(app.store), topicsOf(app)]
      await store.put('/users/zoë', 0)
      const first = await store.put('/users/zoë', 1)
      await store.put('/users0', 1)
      for (const _ of upTo(3)) topicsOf(app).feed('users', users)
      await untilChanges(app, topics, ['zoë=1'])
      await store.put('/users/bob', 2)
      await store.put('/users/bob', 2)
      await store.delete('/users/zoë')
      await untilChanges(app, topics, ['zoë=1', 'bob=2', 'bob=2', 'zoë'])
      const [message] = await all(topics.open('users').read({ until: 'end' }))
      expect(message?.headers).toEqual({ revision: String(first) })
    }))

  test('gathers the changes of each pause, and refuses a pause that is no duration', () =>
    simulate(async (app) => {
      let appends = 0
      const openLog = changedLog(app, (log) => ({ append: (...call) => (appends++, log.append(...call)) }))
      const [store, topics] = [new TypedStore(app.store), topicsOf({ ...app, openLog })]
      expect(() => topics.feed('users', { ...users, linger: -1 })).toThrow(/linger/)
      topics.feed('users', { ...users, fromRevision: 1, linger: '2s' })
      for (const n of upTo(30)) await store.put('/users/ann', n).then(() => sleep(app.world, 100))
      await untilChanges(
        app,
        topics,
        upTo(30).map((n) => `ann=${n}`),
      )
      expect(appends).toBeLessThan(6)
    }))

  test('publishes the changes of many revisions in one transaction when they come faster than it commits', () =>
    simulate(async (app) => {
      let appends = 0
      const openLog = changedLog(app, (log) => ({
        append: (...call) => sleep(app.world, 500).then(() => (appends++, log.append(...call))),
      }))
      const [store, topics] = [new TypedStore(app.store), topicsOf({ ...app, openLog })]
      topics.feed('users', { ...users, fromRevision: 1 })
      for (const n of upTo(100)) await store.put('/users/ann', n)
      await untilChanges(
        app,
        topics,
        upTo(100).map((n) => `ann=${n}`),
      )
      expect(appends).toBeLessThan(10)
    }))

  test('begins at a revision if told so, but only the first time', () =>
    simulate(async (app) => {
      const [store, topics] = [new TypedStore(app.store), topicsOf(app)]
      await store.put('/users/bob', 1)
      const fromRevision = await store.put('/users/ann', 1)
      await store.put('/users/ann', 2)
      const feed = topics.feed('users', { ...users, fromRevision })
      await untilChanges(app, topics, ['ann=1', 'ann=2'])
      await feed.close()
      topics.feed('users', { ...users, fromRevision })
      await store.put('/users/ann', 3)
      await untilChanges(app, topics, ['ann=1', 'ann=2', 'ann=3'])
    }))

  test('publishes each change once while its processes are killed', () =>
    simulate(async (app, bed) => {
      const [store, topics] = [new TypedStore(app.store), topicsOf(app)]
      for (const round of upTo(8)) {
        const runner = bed.spawn(`runner${round}`, async (own) => void topicsOf(own).feed('users', users))
        await sleep(app.world, 2_000)
        await store.put('/users/ann', round)
        await sleep(app.world, 2 * round)
        runner.crash()
      }
      topics.feed('users', users)
      await untilChanges(
        app,
        topics,
        upTo(8).map((n) => `ann=${n}`),
      )
    }))

  // debezium#7811
  test('publishes what differs after a compaction, deletes too', () =>
    simulate(async (app) => {
      const [store, topics] = [new TypedStore(app.store), topicsOf(app)]
      for (const name of ['same', 'changed', 'gone']) await store.put(`/users/${name}`, 1)
      const feed = topics.feed('users', users)
      const before = ['same=1', 'changed=1', 'gone=1']
      await untilChanges(app, topics, before)
      await feed.close()
      for (const value of [2, 3]) await store.put('/users/changed', value)
      await store.delete('/users/gone')
      await compactAll(app.store)
      topics.feed('users', users)
      await untilChanges(app, topics, [...before, 'changed=3', 'gone'])
    }))

  // debezium-connector-ibmi#36
  test('of a quiet range keeps up with the store, so that a compaction costs it no change', () =>
    simulate(async (app) => {
      const [store, topics] = [new TypedStore(app.store), topicsOf(app)]
      const feed = topics.feed('users', users)
      await sleep(app.world, 1_000)
      for (const n of upTo(150)) await store.put('/other', n)
      await compactAll(app.store)
      await sleep(app.world, 25_000)
      await feed.close()
      for (const value of [1, 2]) await store.put('/users/ann', value)
      topics.feed('users', users)
      await untilChanges(app, topics, ['ann=1', 'ann=2'])
    }))

  test('goes on in the middle of its first content, and of a revision that is larger than a transaction', () =>
    simulate(async (app) => {
      await putMany(app.store, 1_500)
      let appends = 0
      const openLog = changedLog(app, (log) => ({
        append: (...call) =>
          ++appends % 2 === 0 ? Promise.reject(new AlthingError('unavailable', 'away')) : log.append(...call),
      }))
      const topics = topicsOf({ ...app, openLog })
      topics.feed('users', users)
      await sleep(app.world, 2_000)
      await app.store.txn({ then: [putJson('/users/1', 1)] })
      await sleep(app.world, 2_000)
      await new TypedStore(app.store).deletePrefix('/users/')
      await sleep(app.world, 5_000)
      const expected = ['1=1', ...upTo(1_500).flatMap((n) => [`${n}=0`, `${n}`])]
      expect((await changes(topics)).toSorted()).toEqual(expected.toSorted())
    }))

  test('on a log without transactions repeats a change rather than lose it', () =>
    simulate(async (app) => {
      let failures = 1
      const openLog = changedLog(app, (log) => ({
        capabilities: { ...log.capabilities, transactions: 'none' },
      }))
      const store = overriding(app.store, {
        txn: async (request, call) => {
          const saves = request.then?.some(({ op, key }) => op === 'put' && key.endsWith('/position'))
          if (saves === true && (await changes(topics)).length > 0 && failures-- > 0)
            throw new AlthingError('unavailable', 'away')
          return await app.store.txn(request, call)
        },
      })
      const topics = topicsOf(app)
      topicsOf({ ...app, store, openLog }).feed('users', users)
      await sleep(app.world, 1_000)
      await app.store.txn({ then: [putJson('/users/ann', 1)] })
      await untilChanges(app, topics, ['ann=1', 'ann=1'])
    }))

  test('repairs the keys that its predecessor published late', () =>
    simulate(async (app) => {
      const [store, topics] = [new TypedStore(app.store), topicsOf(app)]
      const feedWith = (delayMs: number) => {
        const openLog = changedLog(app, (log) => ({
          capabilities: { ...log.capabilities, transactions: 'none' },
          append: (...call) => sleep(app.world, delayMs).then(() => log.append(...call)),
        }))
        return topicsOf({ ...app, openLog }).feed('users', users)
      }
      await app.store.txn({ then: [putJson('/users/ann', 1), putJson('/users/bob', 1)] })
      const slow = feedWith(4_000)
      await sleep(app.world, 500)
      await slow.close()
      await store.put('/users/ann', 2)
      await store.delete('/users/bob')
      feedWith(0)
      await sleep(app.world, 15_000)
      expect(await changes(topics)).toEqual(['ann=2', 'ann=1', 'bob=1', 'ann=2', 'bob'])

      const key = '/althing/topics/users/feeds/%2Fusers%2F/late/7-0'
      await app.store.txn({ then: [{ op: 'put', key, value: Buffer.from('["/users/ann"]') }] })
      await sleep(app.world, 25_000)
      expect((await changes(topics)).slice(5)).toEqual(['ann=2'])
    }))

  test('of the whole store comes to rest', () =>
    simulate(async (app) => {
      const [store, topics] = [new TypedStore(app.store), topicsOf(app)]
      topics.feed('users', { prefix: '/' })
      await store.put('/users/ann', 1)
      await untilChanges(app, topics, ['ann=1'])
      await sleep(app.world, 60_000)
      const { revision } = await store.list('/users/')
      await sleep(app.world, 60_000)
      expect((await store.list('/users/')).revision).toBe(revision)
      for (const prefix of ['', '/althing/topics/', 7 as never])
        for (const start of ['feed', 'sink'] as const)
          expect(() => topics[start]('users', { prefix })).toThrow(/^prefix is/)
    }))

  test('stops at a value that no message can hold, until the key is changed', () =>
    simulate(async (app) => {
      const [store, topics] = [new TypedStore(app.store), topicsOf(app)]
      const feed = topics.feed('users', users)
      await sleep(app.world, 1_000)
      await store.put('/users/ann', 'x'.repeat(1_010_000))
      const failure = { code: 'too-large', details: { key: '/users/ann' } }
      await eventually(app.world, () => expect(feed.failure).toMatchObject(failure))
      await store.put('/users/ann', 1)
      await untilChanges(app, topics, ['ann=1'])
      await eventually(app.world, () => expect(feed.failure).toBeUndefined())
    }))
})

describe('a sink', () => {
  test.each([
    ['/users/copy', 'conflict', '/users/copy/users/ann'],
    ['/', undefined, '//users/ann'],
  ])('under %s copies a feed once, and fails with %s', (prefix, code, copy) =>
    simulate(async (app) => {
      const [store, topics] = [new TypedStore(app.store), topicsOf(app)]
      await store.put('/users/ann', 1)
      topics.feed('users', users)
      const sink = topics.sink('users', { prefix })
      await sleep(app.world, 3_000)
      expect((sink.failure as AlthingError | undefined)?.code).toBe(code)
      const { items } = await store.list(`${prefix}/`)
      expect(items.map(({ key }) => key)).toEqual([copy])
    }),
  )

  test('writes each message once while its processes are killed', () =>
    simulate(async (app, bed) => {
      const [store, topic] = [
        new TypedStore(app.store),
        topicsOf(app).open<number>('users', { partitions: 2 }),
      ]
      for (const round of upTo(5)) {
        const runner = bed.spawn(`runner${round}`, async (own) => void topicsOf(own).sink('users', users))
        await sleep(app.world, 2_000)
        await topic.publishMany(upTo(300).map((n) => ({ key: `${round}/${n}`, data: n })))
        await sleep(app.world, 4 * round)
        runner.crash()
      }
      topicsOf(app).sink('users', users)
      await eventually(app.world, async () => expect((await topic.lag('sink./users/')).total).toBe(0))
      const { items } = await store.list('/users/')
      expect(items.map(({ version }) => version)).toEqual(Array(1_500).fill(1))
    }))

  test('copies the bytes of a feed, deletes what is forgotten, and skips messages without a usable key', () =>
    simulate(async (app) => {
      const [store, topics] = [new TypedStore(app.store, bytesCodec), topicsOf(app)]
      const unusable = [undefined, 'thing/locks/a', 'k'.repeat(5_000)]
      await topics.open('users').publishMany(unusable.map((key) => ({ key, data: 1 })))
      topics.feed('users', users)
      topics.sink('users', { prefix: '/al' })
      const copies = async () => (await store.list('/al/')).items.map(({ key, value }) => [key, [...value]])
      await store.put('/users/ann', Uint8Array.of(255, 0))
      await store.put('/users/bob', new Uint8Array())
      const bob = ['/al/users/bob', []]
      await eventually(app.world, async () =>
        expect(await copies()).toEqual([['/al/users/ann', [255, 0]], bob]),
      )
      await store.delete('/users/ann')
      await eventually(app.world, async () => expect(await copies()).toEqual([bob]))
      expect((await store.list('/althing/locks/')).count + (await store.list('/alu')).count).toBe(0)
    }))
})
