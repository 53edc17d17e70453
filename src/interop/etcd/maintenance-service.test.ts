import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { verifyBackup } from '../../programs/backup/verify-backup.ts'
import { methods } from '../../engines/etcd/messages.ts'
import { EndpointFixture } from '../endpoints/endpoint-fixture.test-support.ts'
import {
  alarmAction,
  alarmType,
  clusterMethods,
  maintenanceMethods as maintenance,
} from './admin-messages.ts'
import { WireClient } from './wire-client.test-support.ts'

let bed: EndpointFixture

beforeAll(async () => {
  bed = await EndpointFixture.open({ nodes: 3, endpoints: ['etcd'] })
})
afterAll(() => bed.close())

function connect(node = 0): WireClient {
  const client = new WireClient(bed.address('etcd', node))
  onTestFinished(() => client[Symbol.dispose]())
  return client
}

async function probe(path: string, node = 0): Promise<[number, unknown]> {
  const response = await fetch(`http://${bed.address('etcd', node)}${path}`)
  return [response.status, await response.json()]
}

test('the hash of a revision is the same at every node, and changes with a key', async () => {
  for (let batch = 0; batch < 20; batch++) {
    const keys = Array.from({ length: 128 }, (_, i) => `many/${batch}/${i}`)
    await bed.store.txn({ then: keys.map((key) => ({ op: 'put', key, value: new Uint8Array(1) })) })
  }
  const before = await connect().call(maintenance.hashKv, {})
  await connect().call(methods.put, { key: 'many/9/99' })
  for (const node of [0, 1, 2])
    expect((await connect(node).call(maintenance.hashKv, { revision: before.hashRevision })).hash).toBe(
      before.hash,
    )
  expect((await connect().call(maintenance.hashKv, {})).hash).not.toBe(before.hash)
  expect(await connect().outcome(maintenance.hashKv, { revision: 2n ** 62n })).toMatch(
    /^11 .*future revision/,
  )
})

test('a full store is an alarm, which ends by itself when there is room', async () => {
  const client = connect(await bed.leader())
  const node = (await bed.leader()) + 1
  const { host } = bed.server(node - 1).node
  host.refuseGrowth('the disk is full')
  expect((await client.call(maintenance.alarm, {})).alarms).toEqual([
    { memberId: node, alarm: alarmType.noSpace },
  ])
  expect(await client.outcome(maintenance.alarm, { action: alarmAction.deactivate })).toMatch(
    /^8 .*space exceeded/,
  )
  expect(await probe('/health', node - 1)).toEqual([503, { health: 'false', reason: 'ALARM NOSPACE' }])
  expect((await probe('/health?exclude=NOSPACE', node - 1))[0]).toBe(200)
  host.refuseGrowth(undefined)
  expect((await client.call(maintenance.alarm, { action: alarmAction.deactivate })).alarms).toEqual([])
  expect(await client.outcome(maintenance.alarm, { action: alarmAction.activate })).toMatch(/^12 /)
})

test("changes of members are refused with etcd's errors, or made", async () => {
  const leader = await bed.leader()
  const [client, other] = [connect(leader), (leader + 1) % 3]
  expect(await connect(other).outcome(maintenance.moveLeader, { id: 1 })).toBe('9 etcdserver: not leader')
  expect(await client.outcome(maintenance.moveLeader, { id: 9 })).toBe('9 etcdserver: bad leader transferee')
  expect(await client.outcome(clusterMethods.add, {})).toMatch(/^12 .*althing member add/)
  expect(await client.outcome(clusterMethods.remove, { id: 2n ** 63n - 1n })).toBe(
    '5 etcdserver: member not found',
  )
  expect(await client.outcome(clusterMethods.promote, { id: 1 })).toBe(
    '9 etcdserver: can only promote a learner member',
  )
  expect(await client.outcome(clusterMethods.update, { id: 1, peerUrls: ['nowhere'] })).toBe(
    '3 etcdserver: given member URLs are invalid',
  )

  await bed.stop(other)
  const peerUrls = [`althing://${bed.address('etcd', other)}`]
  const moved = await client.call(clusterMethods.update, { id: other + 1, peerUrls })
  expect(moved.members[other]).toMatchObject({ peerUrls })
  const { members } = await client.call(clusterMethods.remove, { id: other + 1 })
  expect(members.map(({ id }) => id)).toEqual([1, 2, 3].filter((id) => id !== other + 1))

  expect(await probe('/health', leader)).toEqual([200, { health: 'true', reason: '' }])
  await bed.stop((leader + 2) % 3)
  expect((await probe('/health', leader))[0]).toBe(503)
  expect((await probe('/health?serializable=true', leader))[0]).toBe(200)
  expect(await probe('/version', leader)).toEqual([200, { etcdserver: '3.5.13', etcdcluster: '3.5.0' }])
  expect((await probe('/v2/keys', leader))[0]).toBe(404)
})

test('a snapshot has the topics and sharded stores of other nodes too, and counts as a backup', async () => {
  await using four = await EndpointFixture.open({ nodes: 4, endpoints: ['etcd'] })
  const [log, shards] = [await four.store.openLog?.(), await four.store.openShards?.()]
  const longWait = { timeoutMs: 60_000 }
  await log?.create({ name: 'orders', partitions: 4 }, longWait)
  await shards?.create({ name: 'carts', count: 2 }, longWait)
  for (const partition of [0, 1, 2, 3])
    await log?.append({ topic: 'orders', partition }, { records: [{ value: new Uint8Array(9) }] }, longWait)
  await Promise.all([log?.close(), shards?.close()])
  const emptiest = [0, 1, 2, 3].toSorted(
    (a, b) => four.server(a).node.copies.size - four.server(b).node.copies.size,
  )[0]
  using client = new WireClient(four.address('etcd', emptiest))
  const stream = client.stream(maintenance.snapshot)
  stream.send({})
  let size = 0
  async function* pieces(): AsyncGenerator<Uint8Array> {
    for (let isLast = false; !isLast;) {
      const { blob, remainingBytes } = await stream.next()
      size += blob.byteLength
      isLast = remainingBytes === 0
      yield blob
    }
  }
  const backup = await verifyBackup(pieces(), 'snapshot')
  expect(backup).toMatchObject({
    partitions: [{ end: 1 }, { end: 1 }, { end: 1 }, { end: 1 }],
    shards: [{ store: 'carts' }],
  })
  expect(size % 512).toBe(32)
  expect(four.server(await four.leader()).node.status().operations?.lastBackup).toMatchObject({ bytes: size })
})
