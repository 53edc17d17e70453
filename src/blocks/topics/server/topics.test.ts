import { describe, expect, test } from 'vitest'
import { bytesFromText, textFromBytes } from '../../../core/base/bytes.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import type { Log } from '../../../core/contracts/log.ts'
import { tombstoneMs } from './log/compaction.ts'
import { PartitionHost } from './log/partition-host.ts'
import { eventually, GrowingCluster, sleep } from '../../../cluster/node/growing-cluster.test-support.ts'
import { openClusterStore } from '../../open-stores.ts'

const small = { snapshotEntries: 10, keepEntries: 2, log: { segmentBytes: 400, upkeepMs: 500 } }
const first = { topic: 'orders', partition: 0 }
const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, i) => `${from + i}`)
const failureOf = (call: Promise<unknown>) => call.then(() => undefined, asAlthingError)

async function append(log: Log, from: number, to: number): Promise<void> {
  for (let sequence = from; sequence < to; sequence++) {
    const records = [{ key: bytesFromText(`${sequence % 3}`), value: bytesFromText(`${sequence}`) }]
    await log.append(first, { records, producer: { id: 'p', epoch: 0, sequence } })
  }
}

async function readAll(log: Log): Promise<string[]> {
  const { start, highWatermark } = await log.state(first)
  const values: string[] = []
  for (let offset = start; offset < highWatermark;) {
    const { records, next } = await log.read(first, { offset })
    values.push(...records.map(({ value }) => textFromBytes(value as Uint8Array)))
    offset = next
  }
  return values
}

function copyOn(cluster: GrowingCluster, id: number): PartitionHost | undefined {
  const copies = cluster.nodes.get(id)?.copies.values() ?? []
  return [...copies].find((copy) => copy instanceof PartitionHost)
}

function leaderOf(cluster: GrowingCluster): number {
  return cluster.running.find(({ id }) => copyOn(cluster, id)?.group.isLeaderReady)?.id ?? 0
}

describe('topics of a cluster', () => {
  test.each([
    { what: 'all records', settings: {}, trim: 0, last: numbers(0, 100) },
    { what: 'what a trim has left', settings: {}, trim: 70, last: numbers(70, 100) },
    { what: 'a compacted partition', settings: { compact: true }, trim: 0, last: numbers(97, 100) },
  ])(
    'a follower that missed the log fetches $what, and serves as leader',
    async ({ settings, trim, last }) => {
      const cluster = new GrowingCluster(1, 3, small)
      await cluster.client(async (world) => {
        const store = cluster.store(world)
        const log = await store.openLog()
        await log.create({ name: 'orders', partitions: 1, ...settings })
        await append(log, 0, 5)
        const late = (leaderOf(cluster) % 3) + 1
        cluster.processOf(late).crash('kill')
        await append(log, 5, 100)
        await log.trim(first, trim)
        await sleep(world, 20_000)
        cluster.processOf(late).start()
        await eventually(world, 'caught up', () => copyOn(cluster, late)?.model.highWatermark === 100)
        await sleep(world, 20_000)
        copyOn(cluster, leaderOf(cluster))?.group.transferLeadership(late)
        await eventually(world, 'it leads', () => leaderOf(cluster) === late)
        const found = await readAll(log)
        // A pass of compaction waits until a third is new, so one replaced record may be left.
        expect('compact' in settings ? found.filter((value) => value !== '96') : found).toEqual(last)
        expect((await log.state(first)).leader).toBe(`node${late}:7400`)
        await store.close()
      })
      expect(cluster.ends.size).toBe(0)
    },
  )

  test('a deleted key does not come back from a follower that was away for longer than deletions are kept', async () => {
    const cluster = new GrowingCluster(1, 3, small)
    await cluster.client(async (world) => {
      const store = cluster.store(world)
      const log = await store.openLog()
      await log.create({ name: 'orders', partitions: 1, compact: true })
      const record = (key: string, value?: string) => ({
        key: bytesFromText(key),
        value: value === undefined ? undefined : bytesFromText(value),
      })
      await log.append(first, { records: [record('gone', 'deleted'), record('kept', 'stays')] })
      await append(log, 0, 30)
      const late = (leaderOf(cluster) % 3) + 1
      cluster.processOf(late).crash('kill')
      await log.append(first, { records: [record('gone')] })
      for (const id of [1, 2, 3]) cluster.processOf(id).clock.stepWall(2 * tombstoneMs)
      await append(log, 30, 100)
      await sleep(world, 20_000)
      const expected = ['stays', ...numbers(97, 100)]
      expect(await readAll(log)).toEqual(expected)
      cluster.processOf(late).start()
      await eventually(world, 'caught up', () => copyOn(cluster, late)?.model.highWatermark === 103)
      await sleep(world, 20_000)
      copyOn(cluster, leaderOf(cluster))?.group.transferLeadership(late)
      await eventually(world, 'it leads', () => leaderOf(cluster) === late)
      expect(await readAll(log)).toEqual(expected)
      await store.close()
    })
  })

  test('a new leader whose only follower must fetch first gets its quorum, and what was fetched outlasts a loss of power', async () => {
    const cluster = new GrowingCluster(1, 3, small)
    await cluster.client(async (world) => {
      const store = cluster.store(world)
      const log = await store.openLog()
      await log.create({ name: 'orders', partitions: 1 })
      const leader = leaderOf(cluster)
      const late = (leader % 3) + 1
      cluster.processOf(late).crash('kill')
      await append(log, 0, 50)
      await sleep(world, 2_000)
      cluster.processOf(leader).crash('kill')
      cluster.processOf(late).start()
      await eventually(world, 'one leads', () => leaderOf(cluster) !== 0)
      cluster.processOf(late).disk.conditions.crashRule = 'lost'
      cluster.processOf(late).restart('power')
      await sleep(world, 5_000)
      expect(await readAll(log)).toEqual(numbers(0, 50))
      await store.close()
    })
  })

  test('a new topic works before a founder has started, which then gets its replica', async () => {
    const cluster = new GrowingCluster(1, 3, small)
    cluster.processOf(3).crash('kill')
    await cluster.client(async (world) => {
      const store = cluster.store(world)
      const log = await store.openLog()
      await eventually(world, 'two have a leader', () => cluster.leader !== undefined)
      await log.create({ name: 'orders', partitions: 1 })
      await append(log, 0, 30)
      cluster.processOf(3).start()
      await eventually(world, 'node 3 has a replica', () => copyOn(cluster, 3) !== undefined)
      await eventually(world, 'the partition has a leader', () => leaderOf(cluster) !== 0)
      cluster.processOf(1).crash('kill')
      await append(log, 30, 40)
      expect(await readAll(log)).toEqual(numbers(0, 40))
      await store.close()
    })
  })

  test('records move with their copies when all three members are replaced', async () => {
    const cluster = new GrowingCluster(2, 3, small)
    await cluster.client(async (world) => {
      const store = cluster.store(world)
      const log = await store.openLog()
      await log.create({ name: 'orders', partitions: 1 })
      for (const id of [1, 2, 3]) {
        await append(log, 30 * (id - 1), 30 * id)
        await cluster.addVoter(world)
        await cluster.operate(world, 'member.remove', { id })
        await eventually(world, `node ${id} has left`, () => cluster.ends.has(id))
      }
      expect(await readAll(log)).toEqual(numbers(0, 90))
      await store.close()
    })
  })

  test('a client finds the leaders of partitions that its node has no copy of', async () => {
    const cluster = new GrowingCluster(3, 5)
    await cluster.client(async (world) => {
      const store = openClusterStore(world, { endpoints: ['node1:7400'] })
      const log = await store.openLog()
      await log.create({ name: 'orders', partitions: 10 })
      await sleep(world, 15_000)
      const leaders = new Set<string | undefined>()
      for (let partition = 0; partition < 10; partition++) {
        const to = { topic: 'orders', partition }
        expect(await log.append(to, { records: [{}] })).toEqual({ offset: 0 })
        leaders.add((await log.state(to)).leader)
      }
      expect(leaders.size).toBe(5)
      await store.close()
    })
  })

  test('a leader without a quorum shows no record that only it has, and an append without a stamp is not repeated', async () => {
    const cluster = new GrowingCluster(4)
    await cluster.client(async (world) => {
      const store = cluster.store(world)
      const log = await store.openLog()
      await log.create({ name: 'orders', partitions: 1 })
      await append(log, 0, 1)
      const leader = cluster.nodes.get(leaderOf(cluster))
      leader?.transport.block([1, 2, 3].filter((id) => id !== leader.id))
      const records = [{ value: bytesFromText('lost') }]
      expect(await log.append(first, { records, acks: 'leader' })).toEqual({})
      const waiting = failureOf(log.append(first, { records }))
      expect((await log.read(first, { offset: 0 })).records).toHaveLength(1)
      expect(await waiting).toMatchObject({ outcome: 'unknown' })
      await append(log, 1, 2)
      leader?.transport.block([])
      expect(await readAll(log)).toEqual(['0', '1'])
      await store.close()
    })
  })

  test('a partition is removed only with its topic, and then leaves no copy', async () => {
    const cluster = new GrowingCluster(5)
    await cluster.client(async (world) => {
      const store = cluster.store(world)
      const log = await store.openLog()
      await log.create({ name: 'orders', partitions: 2 })
      const refusal = await cluster.refusal(world, 'group.remove', { name: 'topic:orders:1' })
      expect(refusal.message).toContain('remove the topic')
      await log.remove('orders')
      await eventually(world, 'no copy', () => cluster.running.every(({ copies }) => copies.size === 1))
      expect(await failureOf(log.state(first))).toMatchObject({ code: 'not-found' })
      await store.close()
    })
  })
})
