import { describe, expect, test } from 'vitest'
import type { World } from '../../core/contracts/world.ts'
import { eventually, get, GrowingCluster, put, sleep, Writer } from '../node/growing-cluster.test-support.ts'
import { type MemberRecord, memberKeys } from '../members/member-record.ts'
import { LinkDelays } from '../serving/link-delays.ts'
import { SystemStore } from '../node/system-store.ts'
import { openClusterStore } from '../../blocks/open-stores.ts'

const leaderStableMs = 1_000
const regions = ['eu', 'us', 'asia']
const inTurn = (id: number) => ({ region: regions[(id - 1) % 3], leaderStableMs })

/** The nodes that run a copy of the group, its leader first. */
function holders({ running }: GrowingCluster, group: unknown): string {
  const roleOf = (node: (typeof running)[number]) => node.copies.get(Number(group))?.group.role
  const leaders = running.filter((node) => roleOf(node) === 'leader').map(({ id }) => id)
  const others = running.filter((node) => (roleOf(node) ?? 'leader') !== 'leader').map(({ id }) => id)
  return `${leaders.join()};${others.sort().join()}`
}

describe('where members stand', () => {
  test('it is kept in their records, shown while they are away, and follows their flags', async () => {
    let zone = 'a'
    const cluster = new GrowingCluster(1, 3, (id) => ({ ...inTurn(id), zone }))
    const recordOf = (id: number) =>
      cluster.leader && new SystemStore(cluster.leader.host).get<MemberRecord>(memberKeys.record(id))?.value
    await cluster.client(async (world) => {
      await eventually(world, 'it is recorded', () => recordOf(3)?.region === 'asia')
      await sleep(world, 500)
      cluster.processOf(3).crash()
      for (const id of [1, 2]) cluster.processOf(id).restart()
      await sleep(world, 1_000)
      const { members } = await cluster.operate(world, 'member.list')
      expect(members).toMatchObject(regions.map((region) => ({ region, zone: 'a' })))
      expect(cluster.leader?.status().members).toMatchObject(regions.map((region) => ({ region })))
      zone = 'b'
      cluster.processOf(3).start()
      await eventually(world, 'the new zone is recorded', () => recordOf(3)?.zone === 'b')
    })
  })

  test.each([{ region: 'writers' }, { region: 'a b' }, { zone: '' }])(
    'a node refuses %o',
    async (location) => {
      const cluster = new GrowingCluster(1, 1, location)
      await cluster.simulation.runUntil(() => cluster.ends.has(1))
      expect(cluster.ends.get(1)).toMatchObject({ code: 'invalid-argument' })
    },
  )

  test('a group made in one region spreads to those that join, and then outlives that region', async () => {
    const regionOf = (id: number) => ['eu', 'eu', 'eu', 'us', 'asia'][id - 1]
    const cluster = new GrowingCluster(2, 3, (id) => ({ region: regionOf(id), leaderStableMs }))
    await cluster.client(async (world) => {
      const { id } = await cluster.operate(world, 'group.create', { name: 'g' })
      const store = cluster.store(world, 'g')
      const writer = new Writer(store, world)
      await cluster.addVoter(world)
      await cluster.addVoter(world)
      await eventually(world, 'it is spread', () =>
        /^\D*[123]\D4,5$|^[45];[123],[45]$/.test(holders(cluster, id)),
      )
      for (const node of [1, 2, 3]) cluster.processOf(node).crash()
      await sleep(world, 3_000)
      expect(await writer.stop()).toBeGreaterThan(50)
      await store.close()
    })
  })
})

describe('an operator', () => {
  test('moves a group; it stays there, however uneven that is, until it is unpinned', async () => {
    const cluster = new GrowingCluster(3, 4, { leaderStableMs })
    await cluster.client(async (world) => {
      const a = await cluster.operate(world, 'group.create', { name: 'a', replicas: 2 })
      const b = await cluster.operate(world, 'group.create', { name: 'b', replicas: 2 })
      const store = cluster.store(world, 'a')
      const writer = new Writer(store, world)
      for (const name of ['b', 'a']) await cluster.operate(world, 'group.move', { name, nodes: [4, 3] })
      const both = () => `${holders(cluster, a['id'])} ${holders(cluster, b['id'])}`
      await eventually(world, 'both are there', () => both() === '4;3 4;3')
      await sleep(world, 5_000)
      expect(both()).toBe('4;3 4;3')
      await cluster.operate(world, 'group.unpin', { name: 'a' })
      await eventually(world, 'one has left', () => /^[12];[12] 4;3$/.test(both()))
      await writer.stop()
      await store.close()
    })
  })

  test('is told why a group cannot be moved or led so, and nothing changes', async () => {
    const cluster = new GrowingCluster(4, 4, inTurn)
    await cluster.client(async (world) => {
      const { members } = await cluster.operate(world, 'group.create', { name: 'a', replicas: 2 })
      const away =
        [1, 2, 3, 4].find((id) => !(members as number[]).includes(id) && id !== cluster.leader?.id) ?? 0
      cluster.processOf(away).crash()
      await sleep(world, 3_000)
      const before = await cluster.operate(world, 'group.list')
      for (const [call, argument, code] of [
        ['group.move', { name: 'a', nodes: [1] }, 'invalid-argument'],
        ['group.move', { name: 'a', nodes: [1, 1] }, 'invalid-argument'],
        ['group.move', { name: 'a', nodes: [1, 9] }, 'invalid-argument'],
        ['group.move', { name: 'a', nodes: '1,2' }, 'invalid-argument'],
        ['group.move', { name: 'a' }, 'invalid-argument'],
        ['group.move', { name: 'a', nodes: [1, away] }, 'conflict'],
        ['group.move', { name: 'default', nodes: [1, 2] }, 'conflict'],
        ['group.move', { name: 'b', nodes: [1, 2] }, 'not-found'],
        ['group.leadFrom', { name: 'a', region: 'mars' }, 'invalid-argument'],
        ['group.leadFrom', { name: 'a', region: 7 }, 'invalid-argument'],
      ] as const)
        expect(await cluster.refusal(world, call, argument)).toMatchObject({ code })
      expect(await cluster.operate(world, 'group.list')).toEqual(before)
    })
  })
})

describe('regions that a drill puts 300 ms apart', () => {
  const delays = new LinkDelays('delays', '300ms,eu:us=80ms')
  const distant = (seed: number) => new GrowingCluster(seed, 3, (id) => ({ ...inTurn(id), delays }))
  const storeIn = (world: World, region: string | undefined, endpoints: readonly string[], group?: string) =>
    openClusterStore(world, { endpoints, region, group, timeoutMs: 10_000 })

  test('a client waits for one round trip to a node of another region, and nobody is called slow for it', async () => {
    const cluster = distant(5)
    await cluster.client(async (world) => {
      for (const [region, roundTripMs] of [
        ['eu', 0],
        [undefined, 0],
        ['us', 80],
        ['asia', 300],
      ] as const) {
        const store = storeIn(world, region, ['node1:7400'])
        const startMs = world.clock.monotonicMs()
        await store.connect()
        // The greeting, and the call.
        expect(world.clock.monotonicMs() - startMs).toBeCloseTo(2 * roundTripMs, -1)
        await store.close()
      }
      await sleep(world, 15_000)
      const seen = cluster.running.flatMap((node) => node.status().members.map(({ seen }) => seen?.state))
      expect(new Set(seen)).toEqual(new Set(['alive']))
      const trips = cluster.nodes
        .get(1)
        ?.status()
        .members.map(({ seen }) => Math.floor((seen?.roundTripMs ?? 0) / 10))
      expect(trips).toEqual([0, 8, 30])
    })
  })

  test('a client that reads from any copy stays in its region, however long ago the others answered', async () => {
    const cluster = distant(7)
    await cluster.client(async (world) => {
      const store = storeIn(world, 'asia', ['node3:7400'])
      for (let n = 0; n < 20; n++) {
        const startMs = world.clock.monotonicMs()
        await store.range({ key: 'k' }, { consistency: 'serializable' })
        expect(world.clock.monotonicMs() - startMs).toBeLessThan(10)
        await sleep(world, 5_000)
      }
      await store.close()
    })
  })

  test('a busy group is handed to a far member, which is always hundreds of entries behind', async () => {
    const cluster = distant(6)
    await cluster.client(async (world) => {
      const { id } = await cluster.operate(world, 'group.create', { name: 'g' })
      await cluster.operate(world, 'group.leadFrom', { name: 'g', region: 'eu' })
      await eventually(world, 'eu leads', () => holders(cluster, id) === '1;2,3')
      const store = storeIn(world, 'eu', ['node1:7400'], 'g')
      const isThere = () => holders(cluster, id) === '3;1,2'
      const endMs = world.clock.monotonicMs() + 8_000
      const writers = Array.from({ length: 60 }, async (_, n) => {
        while (!isThere() && world.clock.monotonicMs() < endMs) await put(store, `k${n}`, 'x')
      })
      await sleep(world, 1_000)
      await cluster.operate(world, 'group.leadFrom', { name: 'g', region: 'asia' })
      await Promise.all(writers)
      expect(world.clock.monotonicMs()).toBeLessThan(endMs)
      expect(await get(store, 'k0')).toBe('x')
      await store.close()
    })
  })
})
