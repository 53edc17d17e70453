import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { keepNewest, keptFileIn } from '../../../programs/command/store/kept-backups.ts'
import type { Log, Partition } from '../../../core/contracts/log.ts'
import type { World } from '../../../core/contracts/world.ts'
import { openNodeStorage } from '../../../cluster/storage/node-storage.ts'
import { GrowingCluster, sleep } from '../../../cluster/node/growing-cluster.test-support.ts'
import { NodeClient } from '../../../cluster/client/node-client.ts'
import { readBackup } from '../../../programs/backup/backup-reader.ts'
import { planRestore, restoreNode } from '../../../programs/backup/restore-backup.ts'
import { takeBackup } from '../../../programs/backup/take-backup.ts'
import { verifyBackup } from '../../../programs/backup/verify-backup.ts'
import { openClusterNode } from '../../open-node.ts'
import { openClusterStore } from '../../open-stores.ts'
import type { TakeBackupOptions } from '../../../server/backup/backup-types.ts'

const small = { log: { segmentBytes: 400, upkeepMs: 500 } }
const at = (partition: number): Partition => ({ topic: 'orders', partition })
const record = (key: string, value = key) => ({ key: Buffer.from(key), value: Buffer.from(value) })
const inTransaction = (id: string) => ({
  records: [record(id)],
  producer: { id, epoch: 0, sequence: 0 },
  transaction: 1,
})

async function contentOf(log: Log, of: Partition) {
  const { start, highWatermark, open } = await log.state(of)
  const records: string[] = []
  for (let offset = start; offset < (open[0]?.offset ?? highWatermark);) {
    const reply = await log.read(of, { offset })
    for (const each of reply.records)
      records.push(`${each.offset} ${each.timeMs} ${Buffer.from(each.value ?? []).toString()}`)
    offset = reply.next
  }
  return { start, highWatermark, open, records }
}

/** An old cluster, a backup of it, and the new one that is made of that. */
class Trip {
  readonly file: Uint8Array[] = []
  readonly #cluster: GrowingCluster
  readonly world: World
  readonly log: Log

  static async run(body: (trip: Trip) => Promise<void>): Promise<void> {
    const cluster = new GrowingCluster(1, 3, small)
    await cluster.client(async (world) =>
      body(new Trip(cluster, world, await cluster.store(world).openLog())),
    )
  }

  constructor(cluster: GrowingCluster, world: World, log: Log) {
    this.#cluster = cluster
    this.world = world
    this.log = log
  }

  /** `meanwhile` runs once the first partition is frozen. */
  async backUp(options: Partial<TakeBackupOptions> = {}, meanwhile?: () => Promise<void>): Promise<void> {
    const client = await NodeClient.open(this.world, 'node2:7400')
    const operate: NodeClient['operate'] = async (name, argument) => {
      const answer = await client.operate(name, argument)
      if (name === 'backup.partition') await meanwhile?.()
      return answer
    }
    this.file.length = 0
    for await (const parts of takeBackup({
      groups: [{ group: 1, node: { operate } }],
      takenAtMs: 0,
      ...options,
    }))
      this.file.push(...parts)
  }

  async *bytes(): AsyncIterable<Uint8Array> {
    yield* this.file
  }

  async restore(): Promise<Log> {
    const members = [4, 5].map((id) => ({ id, address: `new${id}:7400` }))
    const plan = planRestore(await verifyBackup(this.bytes(), 'file'), { members })
    for (const { id } of members)
      this.#cluster.simulation.process(`new${id}`, async (world) => {
        const storage = await openNodeStorage(world, `node-${id}`, {
          identity: { clusterId: 'new', nodeId: id },
        })
        await restoreNode(storage, id, plan, () => readBackup(this.bytes(), 'file'))
        await storage.close()
        await openClusterNode({ world, id, members, clusterId: 'new', ...small })
      })
    const endpoints = members.map(({ address }) => address)
    return await openClusterStore(this.world, { endpoints, timeoutMs: 30_000 }).openLog()
  }
}

describe('topics in a backup', () => {
  test('come back with their offsets, times and transactions', () =>
    Trip.run(async (trip) => {
      const { log } = trip
      await log.create({ name: 'orders', partitions: 3, retentionMs: 86_400_000 })
      for (let n = 0; n < 40; n++) await log.append(at(n % 2), { records: [record(`${n}`)] })
      await log.append(at(0), { records: [record('large', 'x'.repeat(900_000))] })
      await log.trim(at(0), 7)
      await log.trim(at(1), 20)
      await log.append(at(0), inTransaction('aborted'))
      await log.endTransaction?.(at(0), { producer: 'aborted', transaction: 1, outcome: 'abort' })
      await log.append(at(0), inTransaction('open'))
      await trip.backUp()
      const restored = await trip.restore()
      expect(await restored.topics()).toEqual(await log.topics())
      for (const each of [0, 1, 2])
        expect(await contentOf(restored, at(each))).toEqual(await contentOf(log, at(each)))
      await restored.endTransaction?.(at(0), { producer: 'open', transaction: 1, outcome: 'commit' })
      expect((await contentOf(restored, at(0))).records.at(-1)).toMatch(/^22 \d+ open$/)
      expect(await restored.append(at(1), { records: [record('next')] })).toEqual({ offset: 20 })
      await restored.create({ name: 'later', partitions: 1 })
      expect((await contentOf(restored, { topic: 'later', partition: 0 })).highWatermark).toBe(0)
    }))

  test('lose no key to a compaction that runs meanwhile', () =>
    Trip.run(async (trip) => {
      const { log, world } = trip
      await log.create({ name: 'orders', partitions: 1, compact: true })
      const write = async (value: string): Promise<void> => {
        for (let n = 0; n < 30; n++) await log.append(at(0), { records: [record(`${n}`, value)] })
        await sleep(world, 4_000)
      }
      await write('old')
      await trip.backUp({}, () => write('new'))
      expect((await contentOf(await trip.restore(), at(0))).records).toHaveLength(30)
    }))

  test.each([
    { what: 'without messages', withoutMessages: true },
    { what: 'when a trim takes all messages meanwhile', withoutMessages: false },
  ])('keep their ends $what', ({ withoutMessages }) =>
    Trip.run(async (trip) => {
      const { log, world } = trip
      await log.create({ name: 'orders', partitions: 1 })
      await log.append(at(0), { records: [record('a'), record('b')] })
      await trip.backUp({ withoutMessages }, async () => {
        if (!withoutMessages) await log.trim(at(0), 2)
        await sleep(world, 1_000)
      })
      const restored = await trip.restore()
      await restored.append(at(0), { records: [record('c')] })
      expect((await contentOf(restored, at(0))).records).toEqual([expect.stringMatching(/^2 \d+ c$/)])
    }),
  )

  test('fail it for a partition without a copy, or name that partition and restore it empty', () =>
    Trip.run(async (trip) => {
      const version = (): number => Buffer.concat(trip.file).readUInt32LE(8)
      await trip.backUp()
      expect(version()).toBe(1)
      await trip.log.create({ name: 'orders', partitions: 1 })
      await trip.log.append(at(0), { records: [record('lost')] })
      const nodeOf = async () => undefined
      await expect(trip.backUp({ nodeOf })).rejects.toThrow('partition 0 of topic orders cannot be read')
      await trip.backUp({ nodeOf, serializable: true })
      expect(version()).toBe(2)
      expect((await verifyBackup(trip.bytes(), 'file')).missing).toMatchObject([at(0)])
      expect(await (await trip.restore()).append(at(0), { records: [record('a')] })).toEqual({ offset: 0 })
    }))

  test('cost no older backup when a partition is left out', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'althing-kept-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const [old, lacking, whole] = [keptFileIn(folder, 1), keptFileIn(folder, 2), keptFileIn(folder, 3)]
    await Trip.run(async (trip) => {
      await trip.log.create({ name: 'orders', partitions: 1 })
      await trip.log.append(at(0), { records: [record('a')] })
      await trip.backUp()
      for (const file of [old, whole]) writeFileSync(file, Buffer.concat(trip.file))
      await trip.backUp({ nodeOf: async () => undefined, serializable: true })
      writeFileSync(lacking, Buffer.concat(trip.file))
    })
    expect(await keepNewest(lacking, 1)).toEqual([])
    expect(await keepNewest(whole, 1)).toEqual([old, lacking])
  })
})
