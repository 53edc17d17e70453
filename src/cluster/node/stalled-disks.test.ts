import { describe, expect, test } from 'vitest'
import { GrowingCluster, put, sleep, Writer } from './growing-cluster.test-support.ts'

const stallMs = 2_500

/** Stalls the disks under load. Says who leads at the end of the stall, and how long a put takes after it. */
async function afterStall(protocol: 'raft' | 'paxos' | 'zab', disks: 'all' | 'leader') {
  const cluster = new GrowingCluster(1, 3, { protocol })
  const result = { isSameLeader: false, putMs: Number.NaN }
  await cluster.client(async (world) => {
    const store = cluster.store(world)
    const writer = new Writer(store, world)
    await sleep(world, 2_000)
    const leader = cluster.leader?.id ?? 0
    const stalled = (disks === 'all' ? [1, 2, 3] : [leader]).map((id) => cluster.processOf(id).disk)
    for (const disk of stalled) disk.conditions.slowness = 1_000_000
    await sleep(world, stallMs)
    result.isSameLeader = cluster.leader?.id === leader
    for (const disk of stalled) disk.heal()
    const healedMs = world.clock.monotonicMs()
    await put(store, 'after', '1')
    result.putMs = world.clock.monotonicMs() - healedMs
    await writer.stop()
    await store.close()
  })
  return result
}

describe.each(['raft', 'paxos', 'zab'] as const)('on %s', (protocol) => {
  test('a stall of all disks keeps the leader, and writes go on as soon as it ends', async () => {
    const { isSameLeader, putMs } = await afterStall(protocol, 'all')
    expect(putMs).toBeLessThan(100)
    expect(isSameLeader).toBe(true)
  })

  test("a stall of the leader's disk alone costs it the lead", async () => {
    expect((await afterStall(protocol, 'leader')).isSameLeader).toBe(false)
  })
})
