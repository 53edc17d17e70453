import { describe, expect, test } from 'vitest'
import type { World } from '../../core/contracts/world.ts'
import { syncProtocols } from '../../protocols/machine.ts'
import { openNodeStorage } from '../storage/node-storage.ts'
import { planRestore, restoreNode } from '../../programs/backup/restore-backup.ts'
import { takeBackup } from '../../programs/backup/take-backup.ts'
import { verifyBackup } from '../../programs/backup/verify-backup.ts'
import { NodeClient } from '../client/node-client.ts'
import { eventually, get, GrowingCluster, put, sleep, Writer } from '../node/growing-cluster.test-support.ts'
import { openClusterNode } from '../../blocks/open-node.ts'
import { openClusterStore } from '../../blocks/open-stores.ts'

const id = 2

async function listed(cluster: GrowingCluster, world: World) {
  const groups = await cluster.operate(world, 'group.list')
  return groups[1] as unknown as { members: number[]; inSync: number[]; isSettled: boolean }
}

const leaderOf = (cluster: GrowingCluster) =>
  cluster.running.find(({ copies }) => copies.get(id)?.group.isLeaderReady === true)

describe.each(syncProtocols)('a group on %s', (protocol) => {
  test('serves from the last of three copies, and loses no write on the way', async () => {
    const cluster = new GrowingCluster(1, 5)
    await cluster.client(async (world) => {
      await cluster.operate(world, 'group.create', { name: 'g', protocol, minInSync: 1 })
      const { members } = await listed(cluster, world)
      const store = cluster.store(world, 'g')
      const writer = new Writer(store, world)
      for (const victim of members.slice(0, 2)) {
        await sleep(world, 500)
        cluster.processOf(victim).crash('power')
        await sleep(world, 4_000)
      }
      expect(await listed(cluster, world)).toMatchObject({ protocol, inSync: [members[2]] })
      await put(store, 'alone', 'yes')
      for (const victim of members.slice(0, 2)) cluster.processOf(victim).start()
      await sleep(world, 3_000)
      expect((await listed(cluster, world)).inSync).toHaveLength(3)
      expect(await writer.stop()).toBeGreaterThan(100)
      await store.close()
    })
  })

  test('refuses writes below its minimum, says so, and recovers when the dead members are removed', async () => {
    const cluster = new GrowingCluster(2, 5)
    await cluster.client(async (world) => {
      await cluster.operate(world, 'group.create', { name: 'g', protocol })
      const [last = 0, ...dead] = (await listed(cluster, world)).members
      const store = cluster.store(world, 'g')
      await put(store, 'a', '1')
      for (const victim of dead) cluster.processOf(victim).crash('power')
      await sleep(world, 7_000)
      await expect(put(store, 'a', '2')).rejects.toMatchObject({ outcome: 'none' })
      expect(cluster.nodes.get(last)?.copies.get(id)?.group.standing().hasQuorum).toBe(false)
      expect(cluster.leader?.status().operations?.troubled).toMatchObject([{ trouble: 'no-majority' }])
      for (const victim of dead) await cluster.operate(world, 'member.remove', { id: victim })
      expect(await get(store, 'a')).toBe('1')
      await put(store, 'a', '3')
      await store.close()
    })
  })

  test('moves to other nodes under load, by snapshots, and is handed over by a node that drains', async () => {
    const cluster = new GrowingCluster(3, 4, { snapshotEntries: 20, keepEntries: 0 })
    await cluster.client(async (world) => {
      await cluster.operate(world, 'group.create', { name: 'g', protocol, replicas: 2 })
      const { members } = await listed(cluster, world)
      const store = cluster.store(world, 'g')
      const writer = new Writer(store, world)
      await sleep(world, 1_000)
      const nodes = [1, 2, 3, 4].filter((node) => !members.includes(node))
      await cluster.operate(world, 'group.move', { name: 'g', nodes })
      const holders = () => cluster.running.filter(({ copies }) => copies.has(id)).map((node) => node.id)
      await eventually(world, 'the old copies are gone', () => holders().toSorted().join() === nodes.join())
      const leader = leaderOf(cluster) ?? expect.fail('nobody leads')
      expect(await leader.drain(5_000)).toBe(0)
      await eventually(world, 'the other leads', () => ![undefined, leader].includes(leaderOf(cluster)))
      await writer.stop()
      await store.close()
    })
  })
})

test('a chain is restored as a chain, whoever was in sync', async () => {
  const cluster = new GrowingCluster(5)
  await cluster.client(async (world) => {
    await cluster.operate(world, 'group.create', { name: 'g', protocol: 'chain' })
    const old = cluster.store(world, 'g')
    cluster.processOf(1).crash()
    await put(old, 'a', '1')
    await old.close()
    const node = await NodeClient.open(world, 'node2:7400', { timeoutMs: 10_000 })
    const parts = takeBackup({ groups: [1, id].map((group) => ({ group, node })), takenAtMs: 0 })
    const chunks = async function* () {
      for await (const each of parts) yield* each
    }
    const members = [{ id: 1, address: 'new:7400' }]
    const plan = planRestore(await verifyBackup(chunks(), 'backup'), { members })
    node.close()
    let roleOf = (): string | undefined => undefined
    cluster.simulation.process('new', async (own) => {
      const storage = await openNodeStorage(own, 'node-1', { identity: { clusterId: 'new', nodeId: 1 } })
      await restoreNode(storage, 1, plan)
      await storage.close()
      const restored = await openClusterNode({ world: own, id: 1, clusterId: 'new', members })
      roleOf = () => restored.copies.get(id)?.group.standing().role
    })
    const store = openClusterStore(world, { endpoints: ['new:7400'], timeoutMs: 10_000, group: 'g' })
    expect(await get(store, 'a')).toBe('1')
    await put(store, 'a', '2')
    expect(roleOf()).toBe('head')
    await store.close()
  })
})

test('a protocol or a minimum that cannot be is refused', async () => {
  const cluster = new GrowingCluster(4)
  await cluster.client(async (world) => {
    const wrong = [
      { protocol: 'quorum' },
      { protocol: 7 },
      { minInSync: 2 },
      { protocol: 'chain', minInSync: 0 },
      { protocol: 'chain', minInSync: 4 },
    ] as const
    for (const fields of wrong) {
      const error = await cluster.refusal(world, 'group.create', { name: 'g', ...fields })
      expect(error.code, JSON.stringify(fields)).toBe('invalid-argument')
    }
    expect(await cluster.operate(world, 'group.list')).toHaveLength(1)
  })
})
