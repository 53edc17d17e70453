// A block that lacks a permission says so: its call fails, or its background work logs a warning. It does not flood the node or the log.
import { type Althing, open } from 'althing'
import { describe, expect, test } from 'vitest'
import { covering } from '../levels/level.ts'
import type { BlockName } from '../../src/blocks/services.ts'
import type { Grant, Right } from '../../src/cluster/access/grants.ts'
import { sleep } from '../random-program/random-program.ts'
import { url, withGuardedNode } from './guarded-node.ts'

/** `other` has every permission, and supplies work. */
type Use = (althing: Althing, other: Althing) => unknown

const nothing = () => undefined
const idle = { partitions: 2, state: {}, methods: { nothing } }
const small = { cpu: 1, memory: '1MiB' } as const

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

/** Each block's longest-lived use. */
const uses: Record<Exclude<BlockName, 'shards'>, Use> & Record<string, Use> = {
  actors: ({ actors }) => actors.open('a', idle).host(),
  'an actor call': async ({ actors }, other) => {
    await other.actors.open('a', idle).host()
    await actors.open('a', idle).call('1', 'nothing')
  },
  atomics: ({ atomics }) => atomics.value('a').update(() => 1),
  barriers: ({ barriers }) => barriers.wait('a', { parties: 2 }),
  bus: ({ bus }) => bus.reply('a', nothing),
  'a subscription': ({ bus }) => bus.subscribe('a', nothing),
  'a published event': ({ bus }) => bus.publish('a', 1),
  caches: ({ caches }) => caches.open('a').getOrLoad('key', () => 1),
  calls: ({ calls }) => calls.to('a').call('GET /'),
  compute: ({ compute }) => compute.work({ ...small, tasks: { nothing } }),
  'a task result': async ({ compute }, other) => {
    await other.compute.submit('a', 1, { ...small, id: '1' })
    await compute.result('1')
  },
  config: ({ config }) => config.open('a').ready,
  counters: ({ counters }) => counters.add('a'),
  cron: ({ cron }) => cron.schedule({ name: 'a', every: '5s', run: nothing }),
  discovery: ({ discovery }) => discovery.register({ service: 'a', address: '127.0.0.1:1' }),
  'a service watch': ({ discovery }) => discovery.watch('a'),
  elections: ({ elections }) => elections.campaign('a'),
  'an election observer': ({ elections }) => drain(elections.observe('a')),
  files: ({ files }) => files.write('/a', 'text'),
  ids: ({ ids }) => ids.snowflake('a'),
  'an ID segment': ({ ids }) => ids.segment('a').nextAsync(),
  latches: async ({ latches }) => {
    await latches.create('a', 1)
    await latches.wait('a')
  },
  locks: async ({ locks }, other) => {
    await other.locks.acquire('a')
    await locks.acquire('a')
  },
  queues: ({ queues }) => queues.open('a').process(nothing),
  'a job result': async ({ queues }, other) =>
    queues.open('a').result((await other.queues.open('a').add(1)).id),
  resilience: ({ resilience }) => resilience.policy('a', { breaker: { shared: true } }).run(nothing),
  'a shared limit': ({ resilience }) =>
    resilience.limit('a', { calls: 9, every: '1s', shared: true }).take('a'),
  semaphores: async ({ semaphores }, other) => {
    await other.semaphores.acquire('a', { limit: 1 })
    await semaphores.acquire('a', { limit: 1 })
  },
  sessions: ({ sessions }) => {
    const socket = new EventTarget()
    sessions.open('a', { durable: true, state: () => 0, receive: nothing }).accept({
      addEventListener: (type: string, listener: unknown) =>
        socket.addEventListener(type, listener as () => void),
      send: nothing,
      close: nothing,
    })
    socket.dispatchEvent(new MessageEvent('message', { data: '{"type":"open","version":1,"received":0}' }))
  },
  streams: ({ streams, topics }) =>
    streams.run('a', (flow) => flow.from(topics.open('a')).to(topics.open('b'))),
  topics: async ({ topics }, other) => {
    await other.topics.open('a').publish(1)
    await drain(topics.open('a').consume('b'))
  },
  'a change feed': ({ topics }) => topics.feed('a', { prefix: 'a/' }),
  'a sink': async ({ topics }, other) => {
    await other.topics.open('a').publish(1, { key: 'b' })
    topics.sink('a', { prefix: 'a/' })
  },
  transactions: ({ transactions }) => transactions.open('a', async () => 1),
  'an idempotency key': ({ transactions }) => transactions.once('a', { key: 'a' }, () => 1),
  tree: ({ tree }) => tree.create('/a'),
}

const everywhere = (...rights: Right[]): Grant[] => [{ rights, key: '', end: null }]
const noKeys = everywhere('lease')
const all = everywhere('read', 'write', 'lease')

/** The permissions at the start, and ten seconds later. */
const cases: [string, Grant[], Grant[]?][] = [
  ['without its keys', noKeys],
  ['without write', everywhere('read', 'lease')],
  ['without lease', everywhere('read', 'write')],
  ['when its keys are revoked', all, noKeys],
]

/** These end at once, but keep a lease. Its watch for dead processes is optional, and ends quietly when it is refused. */
const endWithLease = ['a published event', 'files']

describe.each(Object.entries(uses))('%s', (name, use) => {
  // In CI, each use lacks its keys, and takes one of the other cases in turn.
  const turn = 1 + (Object.keys(uses).indexOf(name) % (cases.length - 1))

  test.for(covering(cases, (_, index) => index === 0 || index === turn))(
    'reports refusals %s',
    ([, first, later]) =>
      withGuardedNode(async ({ world, token, rootToken, allow, denials, logged }) => {
        await allow(first)
        await using other = await open(url, { world, token: rootToken })
        await using althing = await open(url, { world, token })
        let isWaiting = true
        void (async () => use(althing, other))()
          .catch((error: unknown) => logged.push(String(error)))
          .finally(() => (isWaiting = false))
        await sleep(world, 10_000)
        if (later !== undefined) await allow(later)
        await sleep(world, 30_000)
        const early = (await denials()).length
        // Some uses need no lease, or have ended before the revocation.
        const quiet = later !== undefined && endWithLease.includes(name) ? 1 : 0
        if (early <= quiet && first !== noKeys) return
        expect(logged).toContainEqual(expect.stringMatching(/needs the permission|has no permission/))
        expect(isWaiting).toBe(false)
        await sleep(world, 30_000)
        expect((await denials()).length - early, 'refusals in 30 s').toBeLessThanOrEqual(6)
        expect(logged.length, logged.join('\n')).toBeLessThanOrEqual(8)
      }),
  )
})

test('schedules, workers and actor hosts resume when their permissions return', () =>
  withGuardedNode(async ({ world, token, rootToken, allow }) => {
    await allow(all)
    await using other = await open(url, { world, token: rootToken })
    await using althing = await open(url, { world, token })
    let runs = 0
    await althing.cron.schedule({ name: 'a', every: '5s', run: () => void runs++ })
    await althing.actors.open('a', idle).host()
    await althing.compute.work({ ...small, tasks: { one: () => 1 } })
    althing.queues.open('a').process(() => 'sent')
    await allow(noKeys)
    await sleep(world, 60_000)
    runs = 0
    await allow(all)
    await sleep(world, 60_000)
    expect(runs).toBeGreaterThan(3)
    await other.actors.open('a', idle).call('1', 'nothing')
    await other.compute.submit('one', 0, { ...small, id: '1' })
    expect(await other.compute.result('1')).toBe(1)
    expect(await (await other.queues.open('a').add(1)).result()).toBe('sent')
  }))

test('service watches, configurations and shared breakers resume when their permissions return', () =>
  withGuardedNode(async ({ world, token, rootToken, allow, logged }) => {
    await using other = await open(url, { world, token: rootToken })
    await using third = await open(url, { world, token: rootToken })
    await allow(noKeys)
    await using althing = await open(url, { world, token })
    for (const { ready } of [althing.discovery.watch('b'), althing.config.open('b')])
      await expect(ready).rejects.toMatchObject({ code: 'permission-denied' })
    await allow(all)
    const watch = althing.discovery.watch('a')
    const config = althing.config.open('a')
    const policyOf = ({ resilience }: Althing) =>
      resilience.policy('a', { breaker: { failures: 2, openFor: '20s', shared: true } })
    const policy = policyOf(althing)
    await sleep(world, 1_000)
    await allow(noKeys)
    await sleep(world, 2_000)
    expect([watch.current.stale, config.stale]).toEqual([true, true])
    expect(logged).toContainEqual(expect.stringMatching(/could not watch.*permission-denied/))
    await allow(all)
    await sleep(world, 6_000)
    expect([watch.current.stale, config.stale]).toEqual([false, false])
    await other.discovery.register({ service: 'a', address: '127.0.0.1:1' })
    await other.config.set('a', { pool: 1 }, { author: 'ada' })
    for (const each of [other, third].map(policyOf)) {
      await each.run(nothing)
      for (let i = 0; i < 5; i++) await each.run(() => Promise.reject(new Error('down'))).catch(nothing)
    }
    await sleep(world, 2_000)
    expect(watch.current.instances).toHaveLength(1)
    expect(config.current?.values).toEqual({ pool: 1 })
    expect(policy.view.state).toBe('open')
  }))
