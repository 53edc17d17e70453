import { expect, test, vi } from 'vitest'
import { simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import type { Log } from '../../core/contracts/log.ts'
import { Simulation } from '../../testing/world/simulation.ts'
import { openClusterNode } from '../open-node.ts'
import { openClusterStore } from '../open-stores.ts'
import { collect, withTopics } from './topic-bed.test-support.ts'

const of = { topic: 't', partition: 0 }
const records = [{ value: Buffer.from('1') }]

test('a node holds an idle read, but not for long once an open transaction blocks it', () =>
  simulate(async ({ store, world }) => {
    const log = (await store.openLog?.()) as Log
    await log.create({ name: 't', partitions: 1 })
    const answered = vi.fn()
    void log.read(of, { offset: 0, waitMs: 10_000 }).then(answered)
    await sleep(world, 5_000)
    await log.append(of, { records, producer: { id: 'p', epoch: 0, sequence: 1 }, transaction: 1 })
    await sleep(world, 1_100)
    expect(answered).toHaveBeenCalledWith({ records: [], next: 0, highWatermark: 1 })
  }))

test('an idle read leaves a frozen leader before its wait is over', async () => {
  const simulation = new Simulation({ seed: 1 })
  const members = [1, 2, 3].map((id) => ({ id, address: `node${id}:7400` }))
  const endpoints = members.map(({ address }) => address)
  const nodes = members.map(({ id }) =>
    simulation.process(
      `node${id}`,
      async (world) => void (await openClusterNode({ world, id, members, clusterId: 'test' })),
    ),
  )
  let tookMs: number | undefined
  simulation.process('app', async (world) => {
    const openLog = async () => (await openClusterStore(world, { endpoints }).openLog?.()) as Log
    const [reader, writer] = [await openLog(), await openLog()]
    await writer.create({ name: 't', partitions: 1 })
    await sleep(world, 20_000)
    const { leader = '' } = await reader.state(of)
    const reading = reader.read(of, { offset: 0, waitMs: 10_000 })
    const frozen = nodes[endpoints.indexOf(leader)] as (typeof nodes)[number]
    frozen.pause()
    const beganMs = world.clock.monotonicMs()
    await writer.append(of, { records, producer: { id: 'p', epoch: 0, sequence: 1 } }, { timeoutMs: 20_000 })
    expect(await reading).toMatchObject({ next: 1 })
    tookMs = world.clock.monotonicMs() - beganMs
  })
  await simulation.runUntil(() => tookMs !== undefined)
  expect(tookMs).toBeLessThan(8_000)
})

test('a consumer commits all its partitions at one moment, and then nothing', () =>
  withTopics(async (topics, { store, world }) => {
    const topic = topics.open<number>('t', { partitions: 3 })
    collect(topic.consume('g', { from: 'start' }))
    await sleep(world, 5_000)
    const [txn, times] = [store.txn.bind(store), [] as number[]]
    vi.spyOn(store, 'txn').mockImplementation((...call) => {
      times.push(world.clock.monotonicMs())
      return txn(...call)
    })
    for (const partition of [0, 1, 2]) await topic.publish(1, { partition }).then(() => sleep(world, 100))
    await sleep(world, 60_000)
    expect(times).toEqual([times[0], times[0], times[0]])
  }))
