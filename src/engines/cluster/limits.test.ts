import { expect, test } from 'vitest'
import type { Connection, World } from '../../contracts/world.ts'
import { checkNewShards } from '../../models/shard/shard-settings.ts'
import { eventually, GrowingCluster, put, sleep } from './growing-cluster.test-support.ts'
import { methods } from './protocol.ts'
import { RpcConnection } from './rpc-connection.ts'
import { encodeWatchRequest } from './watch-request.ts'

const address = 'node1:7400'

test('1,024 callers may wait five seconds with their greeting', async () => {
  await new GrowingCluster(1, 1).client(async (world) => {
    await sleep(world, 100)
    let closed = 0
    const listen = (connection: Connection) => connection.handle({ frame() {}, closed: () => closed++ })
    await Promise.all(Array.from({ length: 1_025 }, () => world.network.connect(address).then(listen)))
    await sleep(world, 4_900)
    expect(closed).toBe(1)
    await sleep(world, 200)
    expect(closed).toBe(1_025)
  })
})

test('a connection has 10,000 watches, and the node counts no others', async () => {
  const cluster = new GrowingCluster(2, 1)
  await cluster.client(async (world) => {
    await sleep(world, 100)
    const hello = { kind: 'client', clusterId: '', from: 0 } as const
    const connection = await RpcConnection.open(
      { world, address, hello },
      new AbortController().signal,
      1_000,
    )
    const ends: (string | undefined)[] = []
    for (let i = 0; i <= 10_000; i++)
      connection.request(methods.watch, 0, 0, encodeWatchRequest({ key: 'k' }), {
        done: (error) => void ends.push(error?.code),
      })
    await sleep(world, 500)
    expect(ends).toEqual(['overloaded'])
    expect(cluster.leader?.status().watchers).toBe(10_000)
  })
})

test('a group has nine copies at most', async () => {
  const cluster = new GrowingCluster(3, 1)
  await cluster.client(async (world) => {
    await sleep(world, 100)
    await cluster.operate(world, 'group.create', { name: 'nine', replicas: 9 })
    const { message } = await cluster.refusal(world, 'group.create', { name: 'ten', replicas: 10 })
    expect(message).toBe('a group has at most 9 replicas')
  })
})

test.for([
  ['count', 120],
  ['replicas', 9],
] as const)('a new sharded store has a %s of %i at most', ([field, max]) => {
  expect(() => checkNewShards({ name: 's', [field]: max })).not.toThrow()
  expect(() => checkNewShards({ name: 's', [field]: max + 1 })).toThrow(`${field} is ${max + 1}`)
})

test('a node that joins by a snapshot knows the groups, and warns of no watcher', async () => {
  const warnings: string[] = []
  const logging = (_: number, world: World): World => ({
    ...world,
    logger: { log: (level, text) => void (level === 'warn' && warnings.push(text)) },
  })
  const cluster = new GrowingCluster(4, 1, { snapshotEntries: 10, keepEntries: 0, keepRevisions: 2 }, logging)
  await cluster.client(async (world) => {
    await sleep(world, 100)
    const store = cluster.store(world)
    await cluster.operate(world, 'group.create', { name: 'orders' })
    for (let i = 0; i < 30; i++) await put(store, 'a', String(i))
    const id = await cluster.addVoter(world)
    await eventually(world, 'it has a copy', () => cluster.nodes.get(id)?.groups.size === 2)
    await store.close()
  })
  expect(warnings.filter((text) => text.includes('watcher'))).toEqual([])
})
