// Actors, map-reduce and replicated caches between this build and the previous release, as in a rolling deploy.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Althing } from 'althing'
import type { Actor } from 'althing/actors'
import type { MapReduceJob } from 'althing/compute'
import { openClusterNode } from 'althing/engines'
import { clientSecretOf, createNodeWorld, NodeLogger, type TlsOptions } from 'althing/world'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { TestAuthority } from '../../src/world/certificates.test-support.ts'
import { packageFolder } from '../processes/support/package-folder.ts'
import { cachedRelease } from '../processes/support/previous-release.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'

type Build = ReturnType<typeof load>

const secret = 'sixteen bytes or more'
const storeHost = '127.0.0.1'
/** Loopback, in a form that the blocks treat like any other address. */
const outside = '[::ffff:127.0.0.1]:0'
const logger = new NodeLogger('error')

function load(folder: string) {
  const require = createRequire(join(folder, 'package.json'))
  const { exports } = require('./package.json') as { exports: Record<string, { default: string }> }
  const entry = (path: string): unknown => require(exports[path]?.default ?? path)
  return {
    main: entry('.') as typeof import('althing'),
    cache: entry('./cache') as typeof import('althing/cache'),
    membership: entry('./membership') as typeof import('althing/membership'),
    worldWith: (tls?: TlsOptions) =>
      (entry('./world') as typeof import('althing/world')).createNodeWorld({
        dataFolder: '.',
        logger,
        tls,
      }),
  }
}

function closing<T extends { close(): Promise<unknown> }>(opened: T): T {
  onTestFinished(async () => void (await opened.close()))
  return opened
}

const setUps = {
  'no security': () => ({}),
  secrets: () => ({
    node: { secret },
    old: { secret: clientSecretOf(secret) },
    current: { secret: clientSecretOf(secret) },
  }),
  certificates() {
    const authority = new TestAuthority(scratchFolder('certificates'))
    const { caFile } = authority
    const app = { caFile, ...authority.issue('app') }
    return {
      node: { caFile, ...authority.issue('node', 'node', 2, `IP:${storeHost}`) },
      old: app,
      current: app,
    }
  },
}

const wordCount: MapReduceJob<string, string, number> = {
  map: (word, emit) => emit(word, 1),
  combine: (a, b) => a + b,
}

function countersOf({ actors }: Althing) {
  return actors.open('counters', {
    state: { count: 0 },
    methods: {
      add(self) {
        self.set('count', self.state.count + 1)
        return self.state.count
      },
    },
  })
}

afterAll(removeScratchFolders)

const release = await cachedRelease()

describe.skipIf('missing' in release)('beside the previous release', { tags: 'long' }, () => {
  let old: Build
  let current: Build
  beforeAll(() => {
    if ('entry' in release) old = load(join(release.entry, '../../..'))
    current = load(packageFolder)
  })

  async function openBoth(setUp: keyof typeof setUps): Promise<readonly [Althing, Althing]> {
    const tls: Partial<Record<'node' | 'old' | 'current', TlsOptions>> = setUps[setUp]()
    const world = createNodeWorld({ dataFolder: scratchFolder('node'), logger, tls: tls.node })
    const members = [{ id: 1, address: `${storeHost}:0` }]
    const url = `althing://${closing(await openClusterNode({ world, id: 1, members, clusterId: 'peers' })).address}`
    return [
      closing(await old.main.open(url, { world: old.worldWith(tls.old) })),
      closing(await current.main.open(url, { world: current.worldWith(tls.current) })),
    ]
  }

  test.each([
    ['no security', undefined],
    ['no security', outside],
    ['secrets', undefined],
    ['secrets', outside],
    ['certificates', undefined],
  ] as const)('both host and call actors, with %s on %s', async (setUp, listen) => {
    const both = (await openBoth(setUp)).map(countersOf)
    const hosts = await Promise.all(both.map((counters) => counters.host({ listen })))
    await expect.poll(() => hosts.map(({ partitions }) => partitions)).toEqual([32, 32])
    for (const [round, counters] of both.entries()) {
      const counts = await Promise.all(
        Array.from({ length: 40 }, (_, id) => counters.call(`id-${id}`, 'add')),
      )
      expect(new Set(counts)).toEqual(new Set([round + 1]))
    }
    expect(hosts.map(({ awake }) => awake > 0)).toEqual([true, true])
  })

  test('tells cross releases, a slow method survives a rebalance, and a new method waits for the deploy', async () => {
    const [before, after] = await openBoth('no security')
    type Self = Actor<{ count: number }>
    const gate = Promise.withResolvers<void>()
    let starts = 0
    const methods = {
      get: (self: Self) => self.state.count,
      add: (self: Self) => self.set('count', self.state.count + 1),
      pass: (self: Self, to: string) => self.tell(to, 'add'),
      slow: () => ++starts && gate.promise,
    }
    const shared = { state: { count: 0 }, partitions: 4 }
    const older = before.actors.open('agents', { ...shared, methods })
    const newer = after.actors.open('agents', {
      ...shared,
      timeout: '5m',
      methods: { ...methods, fresh: methods.get },
    })
    const ids = Array.from({ length: 20 }, (_, id) => `id-${id}`)
    await newer.host()
    const slow = Promise.all(ids.map((id) => newer.call(id, 'slow')))
    await expect.poll(() => starts).toBe(20)
    const host = await older.host()
    await sleep(7_000)
    gate.resolve()
    await slow
    await expect.poll(() => host.partitions).toBe(2)
    for (const [index, id] of ids.entries())
      await Promise.all([
        older.call(id, 'pass', ids.at(index - 1)),
        newer.tell(id, 'add'),
        newer.call(id, 'add'),
      ])
    await expect.poll(() => Promise.all(ids.map((id) => older.call(id, 'get')))).toEqual(ids.map(() => 3))
    const fresh = Promise.all(ids.map((id) => newer.call(id, 'fresh')))
    await Promise.all(ids.map((id) => newer.call(id, 'get')))
    await host.close()
    expect([await fresh, starts]).toEqual([ids.map(() => 3), 20])
  })

  test.each([undefined, outside])('each runs the map-reduce jobs of both, on %s', async (address) => {
    const both = await openBoth('secrets')
    for (const working of both) {
      const worker = await working.compute.work({ tasks: { wordCount }, address })
      for (const { compute } of both) {
        const counts = await compute.mapReduce('wordCount', { input: ['a', 'b', 'a'], address })
        expect(Object.fromEntries(await counts.toArray())).toEqual({ a: 2, b: 1 })
        await counts.close()
      }
      await worker.close()
    }
  })

  test.each([{}, { secret }])(
    'a replicated cache survives an upgrade and a rollback: %o',
    async (options) => {
      const start = async ({ cache, membership, worldWith }: Build, id: string, known: string[]) => {
        const world = worldWith()
        const transport = await membership.openDatagramTransport(world, { listen: '127.0.0.1:0', ...options })
        const members = closing(new membership.Membership({ world, transport }, { id }))
        await members.join(known)
        const carts = await cache.openReplicatedCache<number>(
          { world, members },
          { name: 'carts', ...options },
        )
        return { carts: closing(carts), address: members.self.address }
      }
      const first = await start(old, 'first', [])
      for (let i = 0; i < 1_000; i++) first.carts.set(`cart-${i}`, i)
      const second = await start(current, 'second', [first.address])
      expect(second.carts.stats.entries).toBe(1_000)
      await first.carts.close()
      const third = await start(old, 'third', [second.address])
      await expect.poll(() => third.carts.stats.members).toBe(1)
      await second.carts.close()
      expect(third.carts.stats.entries).toBe(1_000)
    },
  )
})
