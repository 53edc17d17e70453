import { expect, test } from 'vitest'
import type { Network, World } from '../../../core/contracts/world.ts'
import { LeaseKeeper } from '../../../core/leases/lease-keeper.ts'
import { GrowingCluster, sleep } from '../../../cluster/node/growing-cluster.test-support.ts'
import { FileService } from '../../files/file-service.ts'
import { ComputeService } from '../compute-service.ts'
import type { SchedulerOptions } from '../scheduling/settings.ts'
import type { MapReduceJob } from './job-definition.ts'
import { openClusterStore } from '../../open-stores.ts'

const blockSize = 128 * 1024
const blocks = 36
const nodes = [1, 2, 3, 4, 5, 6]
const padding = '.'.repeat(990)
const numbers = Array.from({ length: Math.floor((blocks * blockSize) / 1_000) }, (_, i) => 100_000_000 + i)
const due = [0, 1, 2].map((key) => [key, numbers.reduce((sum, n) => sum + (n % 3 === key ? n : 0), 0)])

const sums: MapReduceJob<string, number, number> = {
  map: (line, emit) => emit(Number.parseInt(line) % 3, Number.parseInt(line)),
  combine: (a, b) => a + b,
}

function programOn(world: World) {
  const store = openClusterStore(world, { endpoints: nodes.map((id) => `node${id}:7400`), timeoutMs: 30_000 })
  const parts = { store, world, keeper: new LeaseKeeper(store, world) }
  const files = new FileService({ ...parts, blockSize })
  return { store, files, compute: new ComputeService({ ...parts, files: () => files }) }
}

/** Tells of each whole block that arrives: the first and last lines of a task come in smaller reads. */
function watched(network: Network, arrived: (isLocal: boolean) => void): Network {
  return Object.assign(Object.create(network) as Network, {
    listen: network.listen.bind(network),
    async connect(...given: Parameters<Network['connect']>) {
      const connection = await network.connect(...given)
      const handle = connection.handle.bind(connection)
      connection.handle = (handler) =>
        handle({
          ...handler,
          frame(frame) {
            if (frame.length > blockSize) arrived(connection.isLocal === true)
            handler.frame(frame)
          },
        })
      return connection
    },
  })
}

/** A worker with one core runs beside each node. Resolves with the job's stages, and the share of blocks that crossed no network. */
async function jobOn(options: SchedulerOptions & { isNamed: boolean; losesNode?: boolean }) {
  const { isNamed, losesNode, ...settings } = options
  const reads: boolean[] = []
  const cluster = new GrowingCluster(
    1,
    nodes.length,
    (id) => ({ zone: `z${id % 3}` }),
    (id, world) => {
      const network = watched(world.network, (isLocal) => reads.push(isLocal))
      const place = isNamed ? { address: `node${id}:7500`, zone: `z${id % 3}` } : {}
      void programOn({ ...world, network }).compute.work({ tasks: { sums }, cpu: 1, ...place })
      return world
    },
  )
  let outcome = { tasks: 0, local: 0, repeated: 0, localReads: 0 }
  await cluster.client(async (world) => {
    const { files, compute } = programOn(world)
    await sleep(world, 3_000)
    await compute.configure(settings)
    await files.write('/numbers', numbers.map((n) => `${n}${padding}\n`).join(''))
    const crash = () => cluster.simulation.after(0, () => cluster.processOf(2).crash())
    let isLost = losesNode !== true
    const result = await compute.mapReduce('sums', {
      input: { stored: '/numbers' },
      splitSize: blockSize,
      partitions: 2,
      onProgress([map]) {
        if (isLost || (map?.done ?? 0) < blocks / 2) return
        isLost = true
        crash()
      },
    })
    expect(await result.toArray()).toEqual(due)
    const { tasks = 0, local = 0, repeated = 0 } = result.stages[0] ?? {}
    outcome = { tasks, local, repeated, localReads: reads.filter(Boolean).length / reads.length }
  })
  return outcome
}

test('map tasks run where their blocks lie, and read them there', async () => {
  const near = await jobOn({ isNamed: true })
  expect(near).toMatchObject({ tasks: blocks, local: blocks })
  // A worker's first read may come before its connection to its own node.
  expect(near.localReads).toBeGreaterThan(0.75)
})

test('without the preference, half of the blocks cross the network: three of six nodes hold each', {
  tags: 'long',
}, async () => {
  expect((await jobOn({ isNamed: false })).localReads).toBeLessThan(0.7)
})

test('tasks that have outlasted their wait still run near their blocks', { tags: 'long' }, async () => {
  expect((await jobOn({ isNamed: true, localityWait: 0 })).local).toBeGreaterThan(0.8 * blocks)
})

test('the result is the same when a node is lost with its worker', async () => {
  expect((await jobOn({ isNamed: true, losesNode: true })).repeated).toBeGreaterThan(0)
})
