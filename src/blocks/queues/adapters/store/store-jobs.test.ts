import { expect, test } from 'vitest'
import { hourMs, idsOf, Scene } from '../../../../../test/conformance/jobs/scene.ts'
import { eventually, GrowingCluster } from '../../../../cluster/node/growing-cluster.test-support.ts'
import type { ClusterNode } from '../../../../cluster/node/cluster-node.ts'
import { prefixRange } from '../../../../core/base/bytes.ts'
import { putJson } from '../../../../core/block/key-operations.ts'
import { keysUnder, overriding, simulate, sleep } from '../../../../core/block/test-bed.test-support.ts'
import { fenceCompare } from '../../../../core/contracts/fenced-txn.ts'
import type { JobToAdd } from '../../../../core/contracts/job-store.ts'
import type { Store } from '../../../../core/contracts/store.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { openClusterStore, openLocalStore } from '../../../open-stores.ts'
import { QueueService } from '../../queue-service.ts'
import { openJobs } from '../open-jobs.ts'
import { receiptKeptMs, receiptsPrefix } from './receipts.ts'
import { StoreJobs } from './store-jobs.ts'

const onEngine = (store: Store, world: World, queue = 'q') => new Scene(store, openJobs(store, world), queue)
const inClient = (store: Store, world: World) => new Scene(store, new StoreJobs(store, world), 'q')
const many = (length: number, job: (i: number) => Partial<JobToAdd> = () => ({})) =>
  Array.from({ length }, (_, i) => job(i))

test('a call whose leader dies after the commit takes effect once, and gets its jobs', async () => {
  const cluster = new GrowingCluster(1)
  await cluster.client(async (world) => {
    const s = onEngine(cluster.store(world), world)
    await s.add({ id: 'a', body: 'first' })
    const { id, host } = cluster.leader as ClusterNode
    const mend = cluster.simulation.network.blockOneWay(['node1', 'node2', 'node3'], ['client3'])
    const calling = s.step({
      commands: [s.adding('a', {}), { type: 'claim', queue: 'q', worker: 'w', most: 1 }],
    })
    const key = '/althing/queues/q/held/a'
    await eventually(world, 'the commit', () => host.model.get(key) !== undefined)
    cluster.processOf(id).crash()
    mend()
    const fence = { key, token: host.model.get(key)?.createRevision ?? 0 }
    expect(await calling).toMatchObject({
      replies: [{ ids: [undefined, '1'] }, { jobs: [{ body: 'first', fence }] }],
    })
    expect((await s.status()).counts).toMatchObject({ waiting: 1, active: 1 })
    expect((await s.store.txn({ compare: [fenceCompare(fence)] })).succeeded).toBe(true)
  })
})

test('a leader forgets old receipts', { tags: 'long' }, () =>
  simulate(async ({ store, world }) => {
    await onEngine(store, world).add('a')
    await sleep(world, receiptKeptMs)
    expect(await keysUnder(store, receiptsPrefix)).toHaveLength(1)
    await sleep(world, receiptKeptMs + 5_000)
    expect(await keysUnder(store, receiptsPrefix)).toEqual([])
  }),
)

test('the largest atomic step survives a restart', { tags: 'long' }, async () => {
  const cluster = new GrowingCluster(3)
  await cluster.client(async (world) => {
    const s = onEngine(cluster.store(world), world)
    const adding = (count: number, chars: number) =>
      s.step({ commands: [s.adding(...many(count, () => ({ body: 'x'.repeat(chars) })))], isAtomic: true })
    for (const reply of [await adding(10_001, 1), await adding(20, 1_000_000)])
      expect(reply).toMatchObject({ error: { code: 'too-large' } })
    expect((await adding(10_000, 650)).refused).toBeUndefined()
    for (const id of [1, 2, 3]) cluster.processOf(id).restart()
    expect((await s.status()).counts.waiting).toBe(10_000)
  })
})

test("a leader runs steps with the caller's permissions", async () => {
  const cluster = new GrowingCluster(4, 1)
  await cluster.client(async (world) => {
    await cluster.operate(world, 'access.role.add', { name: 'r' })
    for (const [prefix, rights] of [
      ['/althing/queues/q/', ['read', 'write']],
      ['/althing/queues/seen/', ['read']],
      ['/althing/queues/fed/jobs/', ['read', 'write']],
      ['/althing/queues/fed/', ['read']],
      ['/althing/queues/blind/jobs/', ['read', 'write']],
      ['mine/', ['read', 'write']],
    ] as const)
      await cluster.operate(world, 'access.role.grant', {
        name: 'r',
        grant: { rights, ...prefixRange(prefix) },
      })
    await cluster.operate(world, 'access.user.add', { name: 'u', roles: ['r'] })
    const { token } = await cluster.operate(world, 'access.token.create', { user: 'u' })
    await cluster.operate(world, 'access.role.add', { name: 'w' })
    await cluster.operate(world, 'access.role.grant', {
      name: 'w',
      grant: { rights: ['read', 'write', 'lease'], ...prefixRange('/althing/queues/') },
    })
    await cluster.operate(world, 'access.user.add', { name: 'w', roles: ['w'] })
    const worker = await cluster.operate(world, 'access.token.create', { user: 'w' })
    await cluster.operate(world, 'access.enable')
    const storeOf = (secret: unknown) =>
      openClusterStore(world, { endpoints: ['node1:7400'], credentials: { token: secret as string } })
    const store = storeOf(token)
    const s = onEngine(store, world)
    const commands = [s.adding({})]
    const writing = (key: string) => s.step({ commands, txn: { compare: [], then: [putJson(key, 1)] } })
    for (const call of [
      () => onEngine(store, world, 'seen').add('a'),
      () => writing('theirs/a'),
      () => writing('\0access/a'),
      () => s.step({ commands, unlessKeysIn: prefixRange('theirs/') }),
      () => s.step({ commands, txn: { compare: [fenceCompare({ key: 'theirs/a', token: 1 })], then: [] } }),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'permission-denied' })
    expect(await writing('mine/a')).toMatchObject({ replies: [{ ids: ['1'] }] })

    // A role that may write only `jobs/` still adds jobs.
    await using producers = new QueueService({ world, store, accept: [] })
    await using workers = new QueueService({ world, store: storeOf(worker['token']), accept: [] })
    await expect(producers.open('seen').add(1)).rejects.toMatchObject({ code: 'permission-denied' })
    expect((await onEngine(store, world, 'seen').status()).counts.waiting).toBe(0)
    const fed = producers.open<number>('fed')
    const first = await fed.add(1)
    workers.open<number>('fed').process(({ data }) => 2 * data)
    expect([await first.result(), await (await fed.add(2, { id: 'a' })).result()]).toEqual([2, 4])
    expect((await fed.add(3, { id: 'a' })).isNew).toBe(false)

    await using others = new QueueService({ world, store, accept: [] })
    const bounded = others.open<number>('fed', { maxJobs: 1, waitTimeout: '100ms' })
    const writes = await bounded.writes(4)
    await store.txn({ compare: writes.compare, then: [...writes.then, putJson('mine/b', 1)] })
    expect(await bounded.result(writes.id)).toBe(8)
    expect((await store.txn(await bounded.writes(5, { id: 'a' }))).succeeded).toBe(false)
    await using third = new QueueService({ world, store, accept: [] })
    const late = third.open<number>('fed', { maxJobs: 1, waitTimeout: '100ms' })
    await late.add(6, { delay: '1h' })
    await sleep(world, 2_000)
    await expect(late.add(7)).rejects.toMatchObject({ code: 'overloaded' })

    // Without permission to read the queue, it cannot see results, but each id still runs once.
    const blind = producers.open<number>('blind', { maxJobs: 3, waitTimeout: '100ms' })
    const added = await blind.addMany([{ data: 1, id: 'z' }, { data: 2 }, { data: 3, id: 'z' }])
    expect(added.map(({ isNew }) => isNew)).toEqual([true, true, false])
    await expect(blind.addMany([{ data: 0 }, { data: 0 }])).rejects.toMatchObject({ code: 'overloaded' })
    await expect(blind.result('z')).rejects.toMatchObject({ code: 'permission-denied' })
    const ran: number[] = []
    workers.open<number>('blind').process(({ data }) => ran.push(data))
    await workers.open('blind').drained()
    await blind.addMany([{ data: 4, id: 'z' }, { data: 5 }])
    await sleep(world, 1_000)
    expect(ran).toEqual([1, 2, 5])
  })
})

test.each(['a cluster', 'a folder'])(
  "in %s, an operator's limits bind what users send, and not the queue's own records",
  async (engine) => {
    const bounds = { request: { txnOperationsMax: 10, txnBytesMax: 1_000, valueBytesMax: 300 } }
    const cluster = new GrowingCluster(5, 1, { store: { bounds } })
    await cluster.client(async (world) => {
      const s = onEngine(
        engine === 'a cluster' ? cluster.store(world) : await openLocalStore({ world, bounds }),
        world,
      )
      const writing = (count: number, chars: number) =>
        s.step({
          commands: [s.adding({})],
          txn: { compare: [], then: many(count).map((_, i) => putJson(`k${i}`, 'x'.repeat(chars))) },
        })
      const large = s.step({ commands: [s.adding({ body: 'x'.repeat(301) })] })
      expect(await Promise.all([writing(11, 1), writing(5, 250), writing(1, 301), large])).toMatchObject(
        [10, 1_000, 300, 300].map((limit) => ({ error: { code: 'too-large', details: { limit } } })),
      )
      expect((await writing(10, 1)).refused).toBeUndefined()
      await s.add(...many(100))
      expect(await s.claimed(200)).toHaveLength(101)
    })
  },
)

test.each(['reads', 'writes'])(
  'an end with 126 writes is whole though its client dies, for a process that %s next',
  (next) =>
    simulate(async ({ store, world }) => {
      const s = inClient(store, world)
      await s.configure({ limits: { perKey: { concurrency: 1 } } })
      await s.add({ id: 'a', key: 'k', body: 'x'.repeat(600) }, { id: 'b', key: 'k' })
      const { fence } = await s.claimOne()
      let isDead = false
      const txn: Store['txn'] = async (request) => {
        if (isDead) throw new Error('dead')
        isDead = request.then?.some(({ op }) => op === 'put') === true
        return await store.txn(request)
      }
      await inClient(overriding(store, { txn }), world).step({
        commands: [s.changing({ id: 'a', state: 'completed', body: '' })],
        txn: { compare: [], then: many(126).map((_, i) => putJson(`k/${i}`, i)) },
      })
      expect(await keysUnder(store, 'k/')).toHaveLength(126)
      expect((await store.txn({ compare: [fenceCompare(fence)] })).succeeded).toBe(false)
      if (next === 'writes') expect(await s.claimed()).toEqual(['b'])
      else
        expect((await s.jobs.list('q', { state: 'completed', limit: 9 })).jobs).toMatchObject([
          { id: 'a', state: 'completed', body: '' },
        ])
      for await (const batch of s.jobs.events('q', { after: '0-0' }))
        if (batch.kind === 'events' && batch.events.some(({ to }) => to === 'completed')) break
      expect(await keysUnder(store, '/althing/queues/q/body/')).toEqual([])
    }),
)

test('bad input and a damaged queue fail their own steps only', () =>
  simulate(async ({ store, world }) => {
    const s = onEngine(store, world)
    await store.txn({ then: [putJson('/althing/queues/damaged/head', 1)] })
    const replies = await s.jobs.run([
      { commands: [s.adding('a')] },
      { commands: [s.adding('a/b')] },
      { commands: [s.adding({ priority: 0.5 })] },
      { commands: [s.adding('no')], txn: { compare: [], then: [putJson('/althing/queues/q/head', 1)] } },
      { commands: [s.adding({ body: 'x'.repeat(2 ** 20 + 1) })] },
      { commands: [{ ...s.adding('no'), queue: 'damaged' }] },
      { commands: [s.adding('b')] },
    ])
    const codes = ['invalid-argument', 'invalid-argument', 'invalid-argument', 'too-large', 'corrupt']
    expect(replies.slice(1, -1)).toMatchObject(codes.map((code) => ({ error: { code, outcome: 'none' } })))
    expect(await s.claimed()).toEqual(['a', 'b'])
  }))

test.each([onEngine, inClient])('a busy rival and the ticket of a dead one starve no client (%#)', (open) =>
  simulate(async ({ store, world }) => {
    const rival = open(store, world)
    await store.txn({ then: [putJson('/althing/queues/q/turns/dead', 1)] })
    await rival.add({ id: 'a', key: 'k', priority: 1 })
    let claimed: string[] = []
    void inClient(store, world)
      .claimed(1)
      .then((ids) => (claimed = ids))
    for (let i = 0; i < 40; i++) await rival.add(`job-${i}`)
    expect(claimed).toEqual(['a'])
    expect(await keysUnder(store, '/althing/queues/q/turns/')).toEqual([])
  }),
)

test('small transactions drain a backlog with keys and delays in order, and leave nothing', () =>
  simulate(async ({ store, world }) => {
    const s = inClient(store, world)
    await s.configure({ limits: { perKey: { concurrency: 1 } } })
    await s.add(
      ...many(200, (i) => ({ key: `k${i % 70}`, state: 'delayed', atMs: 1, body: 'x'.repeat(5 * i) })),
    )
    const last = new Map<string, number>()
    for (let isDone = false; !isDone;) {
      const { jobs, retryAfterMs } = await s.claim(100)
      isDone = jobs.length === 0 && retryAfterMs === undefined
      for (const { id, key, body } of jobs) {
        expect([Number(id) > (last.get(key) ?? 0), body.length]).toEqual([true, 5 * (Number(id) - 1)])
        last.set(key, Number(id))
      }
      await s.change(...idsOf(jobs).map((id) => ({ id, state: 'completed' }) as const))
    }
    expect(await s.trim({ keep: 0, most: 500 })).toHaveLength(200)
    expect((await keysUnder(store, '/althing/queues/')).filter((key) => !key.includes('/news/'))).toEqual([
      '/althing/queues/q/head',
    ])
  }))

test.each([hourMs, -hourMs])(
  'a clock step of %i ms moves moments but no delay, also for the next process',
  (stepMs) =>
    simulate(async ({ store, world }) => {
      let offsetMs = 0
      const clock = {
        monotonicMs: () => world.clock.monotonicMs(),
        wallMs: () => world.clock.wallMs() + offsetMs,
      }
      const [first, next] = [inClient(store, { ...world, clock }), inClient(store, { ...world, clock })]
      await first.add(
        { id: 'delay', state: 'delayed', delayMs: 2_000 },
        { id: 'moment', state: 'delayed', atMs: clock.wallMs() + 1_000 },
      )
      offsetMs = stepMs
      await first.add('plain')
      expect(await next.claimed()).toEqual(stepMs > 0 ? ['moment', 'plain'] : ['plain'])
      await sleep(world, 2_000)
      expect(await next.claimed()).toEqual(['delay'])
    }),
)

test('trims get past any number of unique jobs, and come back for them', () =>
  simulate(async ({ store, world }) => {
    const s = onEngine(store, world)
    await s.add(...many(1_100, () => ({ state: 'completed', uniqueForMs: 1_000 })), {
      id: 'a',
      state: 'completed',
    })
    expect([await s.trim({ keep: 0 }), await s.trim({ keep: 0 })].flat()).toEqual(['a'])
    await sleep(world, 1_000)
    expect(await s.trim({ keep: 0, most: 1 })).toEqual(['1'])
  }))

test('bulks shorten the history, and events go on from the oldest that is kept', () =>
  simulate(async ({ world }) => {
    const store = await openLocalStore({ world, keepRevisions: 10 })
    const s = onEngine(store, world)
    for (let i = 0; i < 3; i++) await s.add(...many(100))
    await sleep(world, 10)
    for (const [after, expected] of [
      ['0-0', 'watching 201'],
      ['2-1', 'watching missed 201'],
    ]) {
      const seen: unknown[] = []
      for await (const batch of s.jobs.events('q', { after })) {
        seen.push(batch.kind === 'events' ? batch.events[0]?.id : batch.kind)
        if (batch.kind === 'events') break
      }
      expect(seen.join(' ')).toBe(expected)
    }
    await store.close()
  }))
