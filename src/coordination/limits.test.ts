import { describe, expect, test, vi } from 'vitest'
import { bytesFromText } from '../base/bytes.ts'
import { ConfigService } from './config/config.ts'
import { CronService } from './cron/cron.ts'
import { Discovery } from './discovery/discovery.ts'
import type { RegisterOptions } from './discovery/discovery-types.ts'
import { ElectionService } from './election/election.ts'
import { openElector } from './electors/open-elector.ts'
import { fenceHeaders, ProcessFenceMemory } from './guards/http-guard.ts'
import { LockService } from './locks/lock.ts'
import { Atomics } from './primitives/atomics.ts'
import { Barriers } from './primitives/barriers.ts'
import { Counters } from './primitives/counters.ts'
import { Latches } from './primitives/latches.ts'
import { SemaphoreService } from './semaphores/semaphore.ts'
import { type App, eventually, simulate } from './test-bed.test-support.ts'
import { Tree } from './tree/tree.ts'

const text = (length: number): string => 'x'.repeat(length)
const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)
const nested = (levels: number): unknown => (levels === 0 ? 1 : [nested(levels - 1)])
const by = { author: 'ada' }
const register = (app: App, options: Partial<RegisterOptions>) =>
  new Discovery(app).register({ service: 'api', address: 'api:80', ...options })

async function createUnderOneParent(app: App, count: number): Promise<unknown> {
  const tree = new Tree(app)
  const parent = await tree.create(`/p${count}`)
  return await tree.multi(upTo(count).map((n) => ({ op: 'create', path: `${parent}/${n}` })))
}

/** What is bounded, the last value that is allowed, the error at the next one, and a call with a value. */
const limits: [string, number, string, (app: App, n: number) => unknown][] = [
  ['days of a ttl', 365, 'invalid-argument', (app, n) => new LockService(app).acquire('a', { ttl: `${n}d` })],
  [
    'names of a multi-lock',
    32,
    'invalid-argument',
    (app, n) => new LockService(app).acquireAll(upTo(n).map(String)),
  ],
  [
    'limit of a semaphore',
    1_000_000,
    'invalid-argument',
    (app, n) => new SemaphoreService(app).acquire('a', { limit: n, permits: n }),
  ],
  [
    'holders that a guard is shown',
    512,
    'invalid-argument',
    (_, n) => fenceHeaders({ token: 1, kind: 'member', asOf: n, live: upTo(n) }),
  ],
  [
    'resources of an HTTP guard',
    100_000,
    'overloaded',
    (_, n) => {
      const memory = new ProcessFenceMemory()
      for (const resource of upTo(n)) memory.admit(String(resource), { token: 1 })
    },
  ],
  [
    'value of a candidate',
    65_536,
    'invalid-argument',
    (app, n) => new ElectionService(app).campaign('a', { value: text(n) }),
  ],
  [
    'members of an elector',
    100,
    'invalid-argument',
    ({ world }, n) => {
      const members = upTo(n).map((id) => ({ id, address: `app:${7_000 + id}` }))
      return openElector({ algorithm: 'bully', world, election: 'a', id: 1, members })
    },
  ],
  ['count of a latch', 1_000_000_000, 'invalid-argument', (app, n) => new Latches(app).create('a', n)],
  // The first is under way at once.
  [
    'additions that wait',
    10_000,
    'overloaded',
    (app, n) => {
      const counters = new Counters(app)
      return Promise.all(upTo(n + 1).map(() => counters.add('a')))
    },
  ],
  [
    'bytes of an atomic value',
    2 ** 20,
    'too-large',
    (app, n) => new Atomics(app).value('a').set(text(n - 2)),
  ],
  [
    'name of a setting',
    128,
    'invalid-argument',
    (app, n) => new ConfigService(app).set('a', { [text(n)]: 1 }, by),
  ],
  [
    'levels of a setting',
    32,
    'invalid-argument',
    (app, n) => new ConfigService(app).set('a', { a: nested(n) }, by),
  ],
  [
    'whole number in a setting',
    2 ** 53 - 1,
    'invalid-argument',
    (app, n) => new ConfigService(app).set('a', { a: n }, by),
  ],
  [
    'thousands of characters of a version',
    262,
    'too-large',
    (app, n) => new ConfigService(app).set('a', { a: text(1_000 * n) }, by),
  ],
  [
    'characters of a schema',
    65_536,
    'invalid-argument',
    (app, n) => new ConfigService(app).setSchema('a', { title: text(n - '{"title":""}'.length) }, by),
  ],
  [
    'versions in a history',
    1_000,
    'invalid-argument',
    (app, n) => new ConfigService({ ...app, historyMax: n }),
  ],
  [
    'records of a schedule',
    1_000,
    'invalid-argument',
    (app, n) => new CronService(app).schedule({ name: 'a', every: '1d', historyMax: n, run: () => {} }),
  ],
  ['id of an instance', 128, 'invalid-argument', (app, n) => register(app, { id: text(n) })],
  [
    'entries of metadata',
    64,
    'invalid-argument',
    (app, n) => register(app, { metadata: Object.fromEntries(upTo(n).map((key) => [key, ''])) }),
  ],
  [
    'characters of metadata',
    4_096,
    'invalid-argument',
    (app, n) => register(app, { metadata: { a: text(n - 1) } }),
  ],
  ['weight of an instance', 10_000, 'invalid-argument', (app, n) => register(app, { weight: n })],
  ['names in a path', 1_000, 'invalid-argument', (app, n) => new Tree(app).exists('/a'.repeat(n))],
  ['bytes of a path', 4_000, 'invalid-argument', (app, n) => new Tree(app).create(`/${text(n - 1)}`)],
  ['data of a node', 2 ** 20 - 1, 'too-large', (app, n) => new Tree(app).create(`/${n}`, new Uint8Array(n))],
  ['creations under one parent', 63, 'too-large', createUnderOneParent],
]

test.each(limits)('%s: %d works, and one more fails with %s', (_, most, code, call) =>
  simulate(async (app) => {
    await call(app, most)
    await expect((async () => await call(app, most + 1))()).rejects.toMatchObject({ code })
  }),
)

test('a ttl has at least 100 ms', () =>
  simulate(async (app) => {
    const locks = new LockService(app)
    await locks.acquire('a', { ttl: 100 })
    await expect(locks.acquire('b', { ttl: 99 })).rejects.toMatchObject({ code: 'invalid-argument' })
  }))

test('without contention, an acquire costs one or two writes, and a release one', () =>
  simulate(async (app) => {
    const writes = (['txn', 'grantLease', 'revokeLease'] as const).map((call) => vi.spyOn(app.store, call))
    const locks = new LockService(app)
    const counts: number[] = []
    const count = () => counts.push(writes.reduce((sum, { mock }) => sum + mock.calls.splice(0).length, 0))
    for (const name of ['a', 'b']) {
      const lock = await locks.acquire(name)
      count()
      await lock.release()
      count()
    }
    expect(counts).toEqual([2, 1, 1, 1])
  }))

test('a barrier opens for 100 parties, and takes no more', () =>
  simulate(async (app) => {
    const barriers = new Barriers(app)
    const passages = await Promise.all(upTo(100).map(() => barriers.wait('a', { parties: 100 })))
    expect(new Set(passages.map(({ index }) => index)).size).toBe(100)
    await expect(barriers.wait('a', { parties: 101 })).rejects.toMatchObject({ code: 'invalid-argument' })
  }))

test('the result of a run is cut at 1,000 characters', () =>
  simulate(async (app) => {
    const cron = new CronService(app)
    await cron.schedule({ name: 'a', every: '365d', run: () => text(2_000) })
    await cron.runNow('a')
    await eventually(app.world, async () => expect((await cron.history('a'))[0]?.result).toHaveLength(1_000))
  }))

describe('values of a wrong form', () => {
  test.each([['text'], [{ a: 1 }], [new ArrayBuffer(4)]])('%o is no data of a node', (data) =>
    simulate(async (app) => {
      const tree = new Tree(app)
      const refused = { code: 'invalid-argument', details: { field: 'data' } }
      await expect(tree.create('/a', data as never)).rejects.toMatchObject(refused)
      await expect(tree.setData('/', data as never)).rejects.toMatchObject(refused)
    }),
  )

  test.each([[{ properties: null }], [{ $ref: '#/%' }]])('%j is no schema', (schema) =>
    simulate((app) =>
      expect(new ConfigService(app).setSchema('a', schema, by)).rejects.toMatchObject({
        code: 'invalid-argument',
      }),
    ),
  )

  test('a latch that another program wrote is corrupt', () =>
    simulate(async (app) => {
      await app.store.txn({ then: [{ op: 'put', key: '/althing/latches/a', value: bytesFromText('open') }] })
      await expect(new Latches(app).state('a')).rejects.toMatchObject({ code: 'corrupt' })
    }))
})
