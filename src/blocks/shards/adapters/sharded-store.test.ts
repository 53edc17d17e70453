import { describe, expect, test, vi } from 'vitest'
import { textFromBytes } from '../../../core/base/bytes.ts'
import { divisions } from '../../../core/contracts/shards.ts'
import type { Store, WatchBatch } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { eventually, get, put, sleep } from '../../../cluster/node/growing-cluster.test-support.ts'
import { PreparedTxns } from '../model/prepared-txns.ts'
import { OrderedHost } from '../server/ordered-host.ts'
import { Session } from '../../../core/store/session.ts'
import { putting, type ShardedScene, withShards } from '../sharded-cluster.test-support.ts'

const one = { nodes: 1 }
const halves = { by: 'range', boundaries: ['m'] } as const

function gather(store: Store, fromRevision?: number): { batches: WatchBatch[]; keys: string[] } {
  const found = { batches: [] as WatchBatch[], keys: [] as string[] }
  void (async () => {
    for await (const batch of store.watch({ key: 'k', end: 'l', fromRevision })) {
      found.batches.push(batch)
      if (batch.kind === 'events')
        found.keys.push(...batch.events.map((e) => (e.type === 'put' ? e.kv.key : `-${e.key}`)))
    }
  })().catch(() => {})
  return found
}

function hostsOf({ cluster }: ShardedScene): OrderedHost[] {
  return cluster.running.flatMap(({ copies }) =>
    [...copies.values()].filter((copy) => copy instanceof OrderedHost),
  )
}

describe('dividing anew', () => {
  test.each(divisions)(
    'by %s: a split and a merge under load lose and repeat nothing, and a watch sees each write once',
    (by) =>
      withShards(
        by === 'range' ? { by, boundaries: ['k3'] } : { by, count: 2 },
        async (scene) => {
          const { store, admin, world } = scene
          const watch = gather(store)
          await eventually(world, 'the watch is set', () => watch.batches.length > 0)
          const written: string[] = []
          const write = async (count: number) => {
            for (let i = 0; i < count; i++) {
              await put(store, `k${written.length}`, 'x')
              written.push(`k${written.length}`)
            }
          }
          await write(20)
          const [first = 0] = await scene.settled()
          const added = await admin.split('s', first)
          await write(60)
          expect(await scene.settled()).toHaveLength(3)
          await admin.merge('s', first, added)
          await write(60)
          expect(await scene.settled()).not.toContain(first)
          expect(Object.keys(await scene.all())).toEqual(written.toSorted())
          await eventually(world, 'all events', () => watch.keys.length >= written.length)
          expect(watch.keys).toEqual(written)
          const { shards } = await admin.describe('s')
          expect(shards.reduce((sum, { keys }) => sum + keys, 0)).toBe(written.length)
        },
        one,
      ),
  )

  test('a watch from before two handovers finds the changes on the former shards, and lists again once those are gone', () =>
    withShards(
      { count: 3 },
      async (scene) => {
        const { store, admin, world } = scene
        const keys = Array.from({ length: 12 }, (_, i) => `k${i}`)
        for (const key of keys) await put(store, key, 'x')
        const [a = 0, b = 0, c = 0] = await scene.settled()
        await admin.merge('s', a, b)
        await scene.settled()
        await admin.merge('s', b, c)
        await scene.settled()
        const early = gather(await scene.open(), 1)
        await eventually(world, 'all events', () => early.keys.length === keys.length)
        expect(early.keys).toEqual(keys)
        await eventually(world, 'the merged shards are removed', () => hostsOf(scene).length === 1)
        const late = gather(await scene.open(), 1)
        await eventually(world, 'a resync', () => late.batches.length === 2)
        expect(late.batches[1]).toMatchObject({ kind: 'resync', kvs: { length: keys.length } })
        // This client still has the first map.
        expect(await get(store, 'k0')).toBe('x')
      },
      one,
    ))

  test('one more shard on the ring takes a share from all, and no other key moves', () =>
    withShards(
      { by: 'consistent-hash', count: 3 },
      async (scene) => {
        for (let i = 0; i < 8; i++)
          await scene.store.txn({ then: Array.from({ length: 100 }, (_, j) => putting(`k${i}-${j}`, 'x')) })
        const before = hostsOf(scene).map(({ model }) => model.keys.keysIn({ key: '', end: null }))
        await scene.admin.grow('s')
        await scene.settled()
        const after = hostsOf(scene).map(({ model }) => model.keys.keysIn({ key: '', end: null }))
        for (const [i, kvs] of before.entries()) {
          expect(kvs).toEqual(expect.arrayContaining(after[i] ?? []))
          expect(after[i]?.length).toBeLessThan(kvs.length)
        }
        expect(after[3]?.length).toBeGreaterThan(150)
        expect(after.flat()).toHaveLength(800)
      },
      one,
    ))

  test('a directory goes to the shard that it is assigned to, with its keys', () =>
    withShards(
      { by: 'directory', count: 2 },
      async (scene) => {
        for (const key of ['acme/1', 'acme/2', 'zeta/1']) await put(scene.store, key, 'x')
        for (const [i, shard] of (await scene.settled()).entries()) {
          await scene.admin.assign('s', 'acme', shard)
          await scene.settled()
          expect(hostsOf(scene)[i]?.model.keys.keysIn({ key: 'acme/', end: 'acme0' })).toHaveLength(2)
          expect(Object.keys(await scene.all())).toEqual(['acme/1', 'acme/2', 'zeta/1'])
        }
      },
      one,
    ))

  test.each([
    ['is split where its load is halved', 10, [{ holds: 'before "k5"' }, { holds: 'from "k5"' }]],
    ['with one key is only shown as hot', 1, [{ isHot: true }]],
  ])('a shard that stays too busy %s', (_, keys, expected) =>
    withShards(
      { by: 'range', splitCallsPerSecond: 20 },
      async ({ store, admin, world }) => {
        for (let i = 0; i < 500; i++) await Promise.all([get(store, `k${i % keys}`), sleep(world, 33)])
        expect((await admin.describe('s')).shards).toMatchObject(expected)
      },
      one,
    ),
  )

  test('a shard that grows too large is split', () =>
    withShards(
      { count: 1, splitBytes: 10_000 },
      async ({ store, admin, world, settled, all }) => {
        for (let i = 0; i < 30; i++) await put(store, `k${i}`, 'x'.repeat(1_000))
        await sleep(world, 20_000)
        await settled()
        for (const { bytes } of (await admin.describe('s')).shards) expect(bytes).toBeLessThanOrEqual(10_000)
        expect(Object.keys(await all())).toHaveLength(30)
      },
      one,
    ))

  test('keys keep their lease and revisions when they move, and go with the lease', () =>
    withShards(
      { count: 2 },
      async ({ store, admin, world, settled, all }) => {
        const { lease } = await store.grantLease({ ttlMs: 10_000 })
        await store.txn({ then: ['a', 'b', 'c', 'd', 'e'].map((key) => ({ ...putting(key, 'x'), lease })) })
        const { kvs } = await store.range({ key: '', end: null })
        const [from = 0, into = 0] = await settled()
        await admin.merge('s', from, into)
        await settled()
        expect((await store.range({ key: '', end: null })).kvs).toEqual(kvs)
        await sleep(world, 10_500)
        expect(await all()).toEqual({})
      },
      one,
    ))

  test.each(['handOver', 'takeOver'])(
    'leases list and delete their keys while a merge waits for %s',
    (step) =>
      withShards(
        halves,
        async (scene) => {
          const { store, admin, world } = scene
          const { lease: kept } = await store.grantLease({ ttlMs: 60_000 })
          const { lease } = await store.grantLease({ ttlMs: 60_000 })
          await store.txn({
            then: [
              { ...putting('a', 'x'), lease: kept },
              { ...putting('b', 'x'), lease },
            ],
          })
          let isWaiting = false
          for (const host of hostsOf(scene)) {
            const ask = host.ask.bind(host)
            host.ask = (wire, caller, done) => {
              if ((wire as unknown[])[0] !== step) return ask(wire, caller, done)
              isWaiting = true
              world.timers.after(500, () => {
                isWaiting = false
                ask(wire, caller, done)
              })
            }
          }
          const [from = 0, into = 0] = await scene.settled()
          await admin.merge('s', from, into)
          await eventually(world, 'the merge waits', () => isWaiting)
          const { lease: other } = await store.grantLease({ ttlMs: 60_000 })
          await store.txn({ then: [{ ...putting('z', 'x'), lease: other }] })
          await store.revokeLease(other)
          expect(isWaiting, 'a lease without moving keys does not wait').toBe(true)
          const [listed] = await Promise.all([store.leases(), store.revokeLease(lease)])
          expect(listed.find((each) => each.lease === kept)?.keys).toEqual(['a'])
          // Copying holds nobody up.
          expect(isWaiting).toBe(step === 'handOver')
          expect(await scene.all()).toEqual({ a: 'x' })
          await scene.settled()
          expect(await scene.all()).toEqual({ a: 'x' })
        },
        one,
      ),
  )

  test('refuses what cannot be done, and changes nothing', () =>
    withShards(
      halves,
      async ({ admin, settled }) => {
        const [left = 0, right = 0] = await settled()
        const before = await admin.describe('s')
        const refusals: [Promise<unknown>, RegExp][] = [
          [admin.split('s', left, { at: 'x' }), /\(at\) must leave keys of shard \d+ on both sides/],
          [admin.split('s', left), /too few keys/],
          [admin.split('s', 99), /shard is 99, but must be a shard of s: \d+, \d+/],
          [admin.split('s', left, { at: 'c', replication: 'quorum' }), /one of raft, primary-backup, chain/],
          [admin.merge('s', right, right), /different from the shard/],
          [admin.grow('s'), /partitioned by consistent-hash, but s is partitioned by range/],
          [admin.assign('s', 'acme', left), /partitioned by directory/],
          [admin.configure('s', { onPartition: 'continue' }), /one of refuse, read-only$/],
          [admin.create({ name: 's', by: 'hash' }), /exists with by range, not hash/],
          [admin.create({ name: 't', w: 1 }), /w is 1, but must be left out with replication raft/],
          [admin.create({ name: 't', count: 0 }), /count is 0, but must be a whole number from 1 to 120/],
          [admin.create({ name: 't', shards: 2 } as never), /setting is "shards", but must be one of/],
          [admin.describe('t'), /there is no sharded store t/],
        ]
        await Promise.all(refusals.map(([call, message]) => expect(call).rejects.toThrow(message)))
        expect((await admin.describe('s')).version).toBe(before.version)
      },
      one,
    ))

  test('a client of a store that was removed is told so, also when another has its name', () =>
    withShards(
      halves,
      async ({ store, admin, open }) => {
        await put(store, 'a', 'old')
        await admin.remove('s')
        await expect(get(store, 'a')).rejects.toMatchObject({ code: 'not-found' })
        expect(await get(await open(), 'a')).toBeUndefined()
        await expect(put(store, 'a', 'x')).rejects.toThrow(/was removed: if it was recreated/)
      },
      one,
    ))
})

describe('a transaction across shards whose client dies', () => {
  /** Kills the client when `isDue` first holds for the two shards. */
  async function dieWhen(
    scene: ShardedScene,
    isDue: (a: OrderedHost, b: OrderedHost) => boolean,
  ): Promise<void> {
    const { simulation } = scene.cluster
    const [a, b] = hostsOf(scene) as [OrderedHost, OrderedHost]
    const run = async (world: World) =>
      void (await (await scene.open(world)).txn({ then: [putting('a', 'new'), putting('z', 'new')] }))
    const client = simulation.process('doomed', run)
    while (!isDue(a, b)) await sleep(scene.world, 0.05)
    simulation.after(0, () => client.crash('kill'))
  }

  test.each([
    ['before the decision is aborted', (_: OrderedHost, b: OrderedHost) => b.model.prepared.size > 0, 'old'],
    ['after the decision is completed', (a: OrderedHost) => a.model.decisions.size > 0, 'new'],
  ])('%s', (_, isDue, value) =>
    withShards(
      halves,
      async (scene) => {
        await scene.store.txn({ then: [putting('a', 'old'), putting('z', 'old')] })
        await sleep(scene.world, 100)
        await dieWhen(scene, isDue)
        await sleep(scene.world, 500)
        expect(hostsOf(scene)[1]?.model.prepared.size).toBe(1)
        expect([await get(scene.store, 'z'), await get(scene.store, 'a')]).toEqual([value, value])
        await sleep(scene.world, 3_000)
        for (const { model } of hostsOf(scene)) expect(model.prepared.size + model.decisions.size).toBe(0)
      },
      one,
    ),
  )
})

test('transfers that contend across shards all get through, and the sum stays', () =>
  withShards(
    { count: 4 },
    async ({ store, open, all }) => {
      const accounts = ['a', 'b', 'c', 'd', 'e']
      await store.txn({ then: accounts.map((key) => putting(key, '100')) })
      const transfer = async (own: Store, keys: string[]) => {
        for (let succeeded = false; !succeeded;) {
          const { replies } = await own.txn({ then: keys.map((key) => ({ op: 'range', key })) })
          const kvs = replies.flatMap((reply) => (reply.op === 'range' ? reply.kvs : []))
          const compare = kvs.map(
            ({ key, modRevision }) => ({ target: 'modRevision', key, op: '=', value: modRevision }) as const,
          )
          const then = kvs.map(({ key, value }, i) =>
            putting(key, String(Number(textFromBytes(value)) + 2 * i - 1)),
          )
          ;({ succeeded } = await own.txn({ compare, then }))
        }
      }
      await Promise.all(
        accounts.map(async (from, i) => {
          const own = await open()
          for (let n = 0; n < 10; n++) await transfer(own, [from, accounts[(i + 1) % 5] as string])
        }),
      )
      expect(Object.values(await all())).toEqual(accounts.map(() => '100'))
    },
    one,
  ))

test('lists that overlap without end do not keep a writer out', () =>
  withShards(
    { count: 2 },
    async ({ store, open, world }) => {
      let lists = 0
      let isWritten = false
      const listers = Array.from({ length: 8 }, async (_, i) => {
        const own = await open()
        await sleep(world, i * 0.3)
        for (; !isWritten && lists < 400; lists++) await own.range({ key: '', end: null })
      })
      await eventually(world, 'they list', () => lists > 20)
      await put(store, 'a', 'x')
      await store.txn({ then: ['a', 'b', 'c', 'd'].map((key) => putting(key, 'y')) })
      isWritten = true
      expect(lists).toBeLessThan(400)
      await Promise.all(listers)
    },
    one,
  ))

describe('a session', () => {
  test('carries its writes to another process, past a copy that is cut off', () =>
    withShards({ count: 1 }, async ({ cluster, store, open, world, ...scene }) => {
      await put(store, 'a', 'old')
      await sleep(world, 3_000)
      const behind = cluster.running.find(
        ({ copies }) => copies.get(2)?.group.role === 'follower' && copies.get(1)?.group.role === 'follower',
      )
      const others = cluster.running.filter((node) => node !== behind)
      behind?.transport.block(others.map(({ id }) => id))
      const session = new Session()
      await store.txn({ then: [putting('a', 'new')] }, { session })
      const seen = async (consistency: 'eventual' | 'session' | 'causal' | 'sequential') => {
        const reader = await open()
        const reads = Array.from({ length: 30 }, async (_, i) => {
          await sleep(world, i < 1 ? 0 : 50)
          const { kvs } = await reader.range(
            { key: 'a' },
            { consistency, session: new Session(session.token) },
          )
          return textFromBytes(kvs[0]?.value ?? new Uint8Array())
        })
        return [...new Set(await Promise.all(reads))].sort()
      }
      expect(await seen('eventual')).toEqual(['new', 'old'])
      for (const level of ['session', 'causal', 'sequential'] as const)
        expect(await seen(level)).toEqual(['new'])
      behind?.transport.block([])
      await sleep(world, 3_000)
      await seen('eventual')
      const { shards } = await scene.admin.describe('s')
      const { staleness } = shards[0]?.copies.find(({ node }) => node === behind?.id)?.report ?? {}
      expect(staleness?.stale).toBe(1)
      expect(staleness?.behindMsMax).toBeGreaterThan(1_000)
    }))

  test('with a forged token moves no clock', () =>
    withShards(
      halves,
      async ({ store }) => {
        const session = new Session()
        await store.txn({ then: [putting('a', 'x')] }, { session })
        const forged = new Session(session.token.replaceAll(/-\w+/g, '-zzzzzzzz'))
        await expect(store.txn({ then: [putting('a', 'y')] }, { session: forged })).rejects.toMatchObject({
          code: 'invalid-argument',
          outcome: 'none',
        })
        expect((await store.txn({})).revision).toBeLessThan(10)
      },
      one,
    ))

  test.each(['x', '1~', '1~a', '1~a-', '2~a-1', '1~a-zzzzzzzzzzz', '1~a-1;', 7])(
    'refuses the token %j',
    (token) => {
      expect(() => new Session(token as string)).toThrow(
        /but must be a token taken from an earlier store session/,
      )
    },
  )
})

test('a burst of listings takes its locks a part at a time', () =>
  withShards(
    halves,
    async ({ store }) => {
      await put(store, 'k', 'x')
      using blocks = vi.spyOn(PreparedTxns.prototype, 'conflictsWith')
      let maxLocks = 0
      blocks.mockImplementation(function (this: PreparedTxns) {
        maxLocks = Math.max(maxLocks, this.size)
        return false
      })
      const all = await Promise.all(Array.from({ length: 700 }, () => store.range({ key: 'a', end: 'z' })))
      expect(new Set(all.map(({ count }) => count))).toEqual(new Set([1]))
      expect(maxLocks).toBeGreaterThan(100)
      expect(maxLocks).toBeLessThanOrEqual(512)
    },
    one,
  ))
