// Discovery and configuration while a cluster has no quorum, and when it returns.
import { type Althing, open } from 'althing'
import { expect, test } from 'vitest'
import { ServiceCatalogue } from '../../src/blocks/discovery/service-catalogue.ts'
import { eventually, GrowingCluster, sleep } from '../../src/cluster/node/growing-cluster.test-support.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { effort } from '../levels/level.ts'

const url = 'althing://node1:7400,node2:7400,node3:7400'
const seeds = Array.from({ length: effort(2, 40) }, (_, i) => i + 1)
const signed = { author: 'ada' }

async function provide(world: World) {
  const althing = await open(url, { world })
  await althing.config.set('api', { pool: 1 }, signed)
  const registration = await althing.discovery.register({ service: 'api', id: 'one', address: 'one:80' })
  await sleep(world, 1_000)
  return { althing, registration }
}

/** Records each distinct state. */
async function follow({ discovery, config }: Althing) {
  const [live, reader] = [discovery.watch('api'), config.open('api', { report: false })]
  await Promise.all([live.ready, reader.ready])
  const seen = { instances: [] as string[], pool: [] as string[] }
  const note = (states: string[], value: unknown, stale: boolean): void => {
    const state = `${String(value)}${stale ? ' stale' : ''}`
    if (states.at(-1) !== state) states.push(state)
  }
  live.subscribe(({ instances, stale }) =>
    note(
      seen.instances,
      instances.map(({ address }) => address),
      stale,
    ),
  )
  reader.subscribe(({ values, stale }) => note(seen.pool, Object.values(values).join('+'), stale))
  return seen
}

test.each(seeds)(
  'the last state is served as stale, and no instance vanishes afterwards: seed %i',
  async (seed) => {
    const cluster = new GrowingCluster(seed)
    await cluster.client(async (world) => {
      const { althing, registration } = await provide(world)
      const early = await follow(althing)
      const survivor = cluster.running.find((node) => (node === cluster.leader) === (seed % 2 === 0))
      const down = cluster.running.filter((node) => node !== survivor).map(({ id }) => cluster.processOf(id))
      for (const each of down) each.crash('kill')
      await sleep(world, 3_000)
      const started = await open(url, { world })
      const { discovery, config } = started
      const catalogue = new ServiceCatalogue({ store: started.raw, world })
      const late = await follow(started)
      expect((await discovery.balancer('api')).pick().instance.id).toBe('one')
      const readAll = () =>
        Promise.all([
          discovery.instances('api').then((found) => [found[0]?.id, found.stale]),
          discovery.services().then((found) => [found[0], found.stale]),
          config.get('api').then(({ latest, stale }) => [latest, stale]),
          config.effective('api').then(({ version, stale }) => [version, stale]),
          config.list().then(([first]) => [first?.scope, first?.stale]),
        ])
      const values = ['one', 'api', 1, 1, 'api']
      expect(await readAll()).toEqual(values.map((value) => [value, true]))
      expect([catalogue.names(), catalogue.freshness.stale]).toEqual([['api'], true])
      await sleep(world, 20_000 + 370 * seed)
      expect(registration.isRegistered).toBe(false)

      for (const each of down) each.start()
      await sleep(world, 40_000)
      expect(early).toEqual({ instances: ['one:80', 'one:80 stale', 'one:80'], pool: ['1', '1 stale', '1'] })
      expect(late).toEqual({ instances: ['one:80 stale', 'one:80'], pool: ['1 stale', '1'] })
      expect(await readAll()).toEqual(values.map((value) => [value, undefined]))
      expect([registration.isRegistered, catalogue.freshness.stale]).toEqual([true, false])
    })
  },
)

test.each(seeds)('values that changed during an outage are never shown as fresh: seed %i', async (seed) => {
  const cluster = new GrowingCluster(seed)
  await cluster.client(async (world) => {
    const { althing, registration } = await provide(world)
    let seen: unknown
    cluster.simulation.process('reader', async (own) => {
      seen = await follow(await open(url, { world: own }))
    })
    await eventually(world, 'a reader', () => seen !== undefined)
    const heal = cluster.simulation.network.isolate('reader')
    await althing.config.set('api', { pool: 2 }, signed)
    await althing.config.set('*', { spare: 2 }, signed)
    await registration.update({ address: 'two:80' })
    await sleep(world, 25_000)
    heal()
    await sleep(world, 20_000)
    expect(seen).toMatchObject({ instances: ['one:80', 'one:80 stale', 'two:80'] })
    expect((seen as { pool: string[] }).pool.join()).toMatch(/^1,1 stale,([\d+]+ stale,)*2\+2$/)
  })
})

test('a watcher leaves a node that is cut off from the majority', async () => {
  const cluster = new GrowingCluster(1)
  await cluster.client(async (world) => {
    const { registration } = await provide(world)
    const live = (await open(url, { world })).discovery.watch('api')
    await sleep(world, 1_000)
    const others = cluster.running.filter((node) => node !== cluster.leader).map(({ id }) => `node${id}`)
    cluster.simulation.network.partition([`node${cluster.leader?.id}`], others)
    await sleep(world, 10_000)
    await registration.update({ address: 'two:80' })
    await sleep(world, 25_000)
    expect(live.current).toMatchObject({ stale: false, instances: [{ address: 'two:80' }] })
  })
})

test('a survivor that restarts without a quorum never shows an empty state', async () => {
  const cluster = new GrowingCluster(1)
  await cluster.client(async (world) => {
    await provide(world)
    for (const id of [1, 2, 3]) cluster.processOf(id).crash('kill')
    cluster.processOf(3).start()
    await sleep(world, 3_000)
    const althing = await open(url, { world })
    const following = follow(althing)
    const { discovery, config } = althing
    const reads = [
      discovery.instances('api'),
      discovery.services(),
      config.get('api'),
      config.effective('api'),
      config.list(),
    ]
    for (const { status } of await Promise.allSettled(reads)) expect(status).toBe('rejected')
    await sleep(world, 30_000)
    cluster.processOf(2).start()
    await sleep(world, 30_000)
    const { instances, pool } = await following
    expect(instances.join()).toMatch(/^(one:80 stale,)?one:80$/)
    expect(pool.join()).toMatch(/^(1 stale,)?1$/)
  })
})
