import { expect, test, vi } from 'vitest'
import { prefixRange } from '../../core/base/bytes.ts'
import { CacheService } from '../../blocks/cache/cache-service.ts'
import { ComputeService } from '../../blocks/compute/compute-service.ts'
import type { Store } from '../../core/contracts/store.ts'
import { deleteKey, putJson } from '../../core/block/key-operations.ts'
import { LockService } from '../../blocks/locks/lock.ts'
import { byCreation, readWholeRange } from '../../core/block/range-pages.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { Tree } from '../../blocks/tree/tree.ts'
import { nodeFrom, pathRead } from '../../blocks/tree/tree-node.ts'
import { besideRange, counterKey, nodeKey, noteKey } from '../../blocks/tree/tree-path.ts'
import { withShards } from '../../blocks/shards/sharded-cluster.test-support.ts'
import { fileKeys } from '../../blocks/files/file-keys.ts'
import { QueueService } from '../../blocks/queues/queue-service.ts'
import { TopicService } from '../../blocks/topics/topic-service.ts'
import { TransactionService } from '../../blocks/transactions/transaction-service.ts'
import { Migration, type MigrationOptions } from './migration.ts'
import { writeDerivedData } from './same-meaning.test-support.ts'
import { openLocalStore } from '../../blocks/open-stores.ts'

const cutOver = async (options: MigrationOptions) => (await Migration.begin(options)).cutOver()
const get = async (store: Store, key: string) => (await store.range({ key })).kvs[0]
const put = async (store: Store, key: string, value: unknown, ttlMs?: number) =>
  store.txn({ then: [putJson(key, value, ttlMs && (await store.grantLease({ ttlMs })).lease)] })

/** From a cluster to a folder. */
function moving(body: (old: App, next: App, move: MigrationOptions) => Promise<void>): Promise<void> {
  return simulate(async (old) => {
    const to = await openLocalStore({ world: old.world, directory: 'new' })
    await body(old, { ...old, store: to }, { from: old.store, to, world: old.world })
  })
}

test('jobs and tasks keep their order', () =>
  moving(async (old, next, move) => {
    const ids = Array.from({ length: 130 }, (_, i) => `job-${(i * 37) % 130}`)
    const queue = new QueueService(old).open('q')
    const stop = new AbortController()
    for (const id of ids.slice(0, 70)) await queue.add(id, { id })
    const following = (await Migration.begin(move)).follow(stop.signal)
    for (const id of ids.slice(70)) await queue.add(id, { id })
    // With one revision for both, each would wait for the other.
    await queue.add('x', { id: 'x', after: ['y'], afterAny: true })
    await queue.add('y', { id: 'y', after: ['x'] })
    for (const id of ['c', 'a', 'b']) await new ComputeService(old).submit('task', 1, { id })
    stop.abort()
    await following
    await cutOver(move)
    const ran: unknown[] = []
    const there = new QueueService(next).open('q')
    await there.add('new', { id: 'a', after: ['y'] })
    there.process(({ data }) => void ran.push(data), { concurrency: 1 })
    await there.drained()
    expect(ran).toEqual([...ids, 'x', 'y', 'new'])
    const { kvs } = await readWholeRange(next.store, prefixRange('/althing/compute/live/tasks/'))
    expect(byCreation(kvs).map(({ key }) => key.at(-1))).toEqual(['c', 'a', 'b'])
  }))

test('tree nodes keep their stats, ACLs and sequence numbers', () =>
  moving(async (old, next, move) => {
    const tree = new Tree(old)
    const paths = ['/', ...Array.from({ length: 110 }, (_, i) => `/n${i}`)]
    for (const path of paths.slice(1)) await tree.create(path)
    for (const path of ['/', '/n1', '/n1']) await tree.setData(path, Buffer.from('x'))
    await put(old.store, noteKey('/n0', 'facts'), { acl: [{ perms: 1, scheme: 'digest', id: 'ada' }] })
    // As the first release wrote it: no notes, and a counter without `at`.
    await old.store.txn({
      then: [deleteKey(noteKey('/n2', 'facts')), putJson(counterKey('/n2'), { cversion: 8, next: 4 })],
    })
    const nodesIn = ({ store }: App) =>
      Promise.all(
        paths.map(async (path) => {
          const node = nodeFrom(
            path,
            pathRead(await get(store, nodeKey(path)), (await store.range(besideRange(path))).kvs, 0),
          )
          return { ...node, data: node?.data?.join() }
        }),
      )
    const { revision } = await cutOver(move)
    expect(await nodesIn(next)).toEqual(await nodesIn(old))
    const there = new Tree(next)
    expect(JSON.stringify(await there.create('/s', undefined, { sequential: true }))).toContain(
      '/s0000000110',
    )
    await there.setData('/n1', Buffer.from('y'), { version: 2 })
    expect((await there.exists('/n1'))?.mzxid).toBeGreaterThan(revision)
    expect((await there.exists('/'))?.pzxid).toBeGreaterThan(revision)
  }))

test('keys expire when they would have, and a move back revives none', () =>
  moving(async (old, next, move) => {
    await put(old.store, 'voucher', 1, 30_000)
    await put(old.store, 'spent', 1, 300_000)
    await new CacheService(old).open('c', { ttl: '1h' }).set('k', 7)
    await sleep(old.world, 20_000)
    expect(await cutOver(move)).toMatchObject({ expiring: 3 })
    const caches = new CacheService(next)
    expect(await caches.open('c', { ttl: '1h' }).get('k')).toBe(7)
    await caches.close()
    await sleep(old.world, 8_000)
    expect(await get(next.store, 'voucher')).toBeDefined()
    await sleep(old.world, 3_000)
    expect(await get(next.store, 'voucher')).toBeUndefined()
    await next.store.txn({ then: [deleteKey('spent')] })
    await cutOver({ ...move, from: move.to, to: move.from, replace: true })
    expect(await get(old.store, 'spent')).toBeUndefined()
  }))

test('a lease that ends during the cut-over does not stop it', () =>
  moving(async (old, { store, world }, move) => {
    await put(old.store, 'short', 1, 5_000)
    await put(old.store, 'long', 1, 60_000)
    const grant = store.grantLease.bind(store)
    store.grantLease = (request) => grant(request).finally(() => sleep(world, 7_000))
    expect(await cutOver(move)).toMatchObject({ expiring: 1 })
    expect(await get(store, 'long')).toBeDefined()
  }))

test('a write after the last comparison is not lost', () =>
  moving(async (old, { store }, move) => {
    vi.spyOn(store, 'compact').mockImplementationOnce(() =>
      put(old.store, 'late', 1).then(() => ({ compactRevision: 0 })),
    )
    await cutOver(move)
    expect(await get(store, 'late')).toBeDefined()
  }))

test('a saga goes on writing under its lock', () =>
  moving(async (old, next, move) => {
    const define = (service: TransactionService) =>
      service.open('pay', async (saga) => {
        const fence = await saga.lock('orders/7')
        await saga.sleep('wait', '20s')
        await saga.step(
          'write',
          async () => void (await next.store.txn({ then: [putJson('paid', 1)] }, { fence })),
        )
      })
    const service = new TransactionService(old)
    await define(service).start(null)
    await sleep(old.world, 2_000)
    await service.close()
    await cutOver(move)
    define(new TransactionService(next))
    await sleep(old.world, 30_000)
    expect(await get(next.store, 'paid')).toBeDefined()
  }))

test.each([false, true])('a feed misses no change, and repeats none unless it was behind: %s', (isBehind) =>
  moving(async (old, next, move) => {
    const feed = async (app: App, keys: readonly string[]) => {
      const topics = new TopicService(app)
      topics.feed('prices', { prefix: '/p/' })
      for (const key of keys) await put(app.store, `/p/${key}`, 1).then(() => sleep(app.world, 3_000))
      const seen: string[] = []
      for await (const { key = '', data } of topics.open('prices').read({ until: 'end' }))
        seen.push(`${data === undefined ? '-' : '+'}${key.slice(3)}`)
      await topics.close()
      return seen
    }
    await feed(old, ['a', 'b'])
    if (isBehind) await old.store.txn({ then: [deleteKey('/p/b')] })
    const { stayed = [] } = await cutOver(move)
    expect(stayed.join().includes('feed of /p/')).toBe(isBehind)
    expect((await feed(next, ['c'])).slice(2).sort()).toEqual(isBehind ? ['+a', '+c', '-b'] : ['+c'])
  }),
)

test('nothing relies on the history of the copy, and no key’s revision falls', () =>
  moving(async (old, next, move) => {
    await put(old.store, fileKeys.counter('d'), { bytes: 1, names: 1, pending: 'p' })
    const stop = new AbortController()
    const following = (await Migration.begin({ ...move, range: prefixRange('k') })).follow(stop.signal)
    for (let n = 0; n < 200; n++) await put(old.store, 'other', n)
    const { revision } = await put(old.store, 'k', 1)
    await sleep(old.world, 500)
    stop.abort()
    await following
    await cutOver(move)
    expect((await get(next.store, 'k'))?.modRevision).toBeGreaterThan(revision)
    await expect(next.store.range({ key: 'k', revision })).rejects.toMatchObject({ code: 'compacted' })
    expect(await get(next.store, fileKeys.counter('d'))).toBeUndefined()
  }))

test('a cut-over that dies at any write is finished by the next', () =>
  simulate(async (old) => {
    const expectSame = await writeDerivedData(old)
    for (let writes = 0, isDone = false; !isDone; writes++) {
      const to = await openLocalStore({ world: old.world })
      const move = { from: old.store, to, world: old.world }
      const txn = to.txn.bind(to)
      let left = writes
      const dying = vi
        .spyOn(to, 'txn')
        .mockImplementation((request) =>
          request.compare !== undefined && left-- <= 0 ? Promise.reject(new Error('killed')) : txn(request),
        )
      isDone = await cutOver(move).then(
        () => true,
        () => false,
      )
      dying.mockRestore()
      if (!isDone) await cutOver(move)
      await expectSame(to)
      await to.close()
    }
  }))

test('meaning survives a move into shards and out again', () =>
  withShards({ count: 2 }, async ({ world, store }) => {
    const [from, to] = [await openLocalStore({ world }), await openLocalStore({ world })]
    const expectSame = await writeDerivedData({ store: from, world, accept: ['durable'] })
    await cutOver({ from, to: store, world })
    await expectSame(store)
    await cutOver({ from: store, to, world })
    await expectSame(to)
  }))

test('a dry run changes nothing, and names what the cut-over then leaves behind', () =>
  moving(async (old, next, whole) => {
    await put(old.store, '/a', 1)
    await put(old.store, '/b', 1, 60_000)
    await put(old.store, 'outside', 1)
    await new LockService(old).acquire('l')
    await new TopicService(old).open('orders').publish(1)
    const move = { ...whole, range: prefixRange('/'), withoutTopics: true }
    const revisions = () =>
      Promise.all([old, next].map(async ({ store }) => (await store.range({ key: 'x' })).revision))
    const before = await revisions()
    const { blocks, stays } = await Migration.plan(move)
    expect(await revisions()).toEqual(before)
    expect(blocks).toEqual([{ name: 'user', keys: 2, expiring: 1, bytes: 6 }])
    expect(stays).toEqual([
      expect.stringContaining('1 key (locks)'),
      '1 key outside the prefix',
      'the messages of topic orders',
    ])
    expect((await cutOver(move)).stayed).toEqual(stays)
    await expect(Migration.plan(move)).rejects.toMatchObject({ code: 'conflict' })
  }))
