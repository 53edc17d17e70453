import { readBackup } from '../../src/programs/backup/backup-reader.ts'
import { planRestore, restoreNode } from '../../src/programs/backup/restore-backup.ts'
import { takeBackup } from '../../src/programs/backup/take-backup.ts'
import { verifyBackup } from '../../src/programs/backup/verify-backup.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { NodeClient } from '../../src/cluster/client/node-client.ts'
import { openNodeStorage } from '../../src/cluster/storage/node-storage.ts'
import { Simulation } from '../../src/testing/world/simulation.ts'
import { quotaBytes } from './fill-and-empty.ts'
import { type FirstHalf, type Place, type Results, runProgram, sleep } from './random-program.ts'
import { openClusterNode } from '../../src/blocks/open-node.ts'
import { openShardedStore } from '../../src/blocks/open-sharded-store.ts'
import { restoreFiles } from '../../src/programs/backup/restore-backup.ts'

export type Backup = () => AsyncIterable<Uint8Array>

/** Simulated machines, and what an operator does with them. The program starts on the cluster `old`. */
export class SimulatedSite {
  readonly world: World
  readonly #simulation: Simulation
  readonly #nodes: number

  constructor(simulation: Simulation, world: World, nodes: number) {
    this.#simulation = simulation
    this.world = world
    this.#nodes = nodes
  }

  async startCluster(
    clusterId: string,
    prepare?: (world: World, id: number) => Promise<void>,
  ): Promise<Place> {
    const members = this.#membersOf(clusterId)
    for (const { id } of members)
      this.#simulation.process(`${clusterId}${id}`, async (world) => {
        await prepare?.(world, id)
        await openClusterNode({ world, id, members, clusterId, store: { bounds: { quotaBytes } } })
      })
    await sleep(this.world, 3_000)
    const url = `althing://${members.map(({ address }) => address).join(',')}`
    return { url, shardedUrl: `${url}?shards=accounts&count=2` }
  }

  loseOldCluster(): void {
    for (const process of this.#simulation.processes)
      if (process.name.startsWith('old')) process.crash('power')
  }

  async backUp(): Promise<Backup> {
    const { world } = this
    const endpoints = this.#membersOf('old').map(({ address }) => address)
    const node = await NodeClient.open(world, 'old1:7400', { timeoutMs: 30_000 })
    const file: Uint8Array[] = []
    for await (const parts of takeBackup({
      groups: [{ group: 1, node }],
      takenAtMs: world.clock.wallMs(),
      nodeOf: async () => node,
      openSharded: (name) => openShardedStore(world, { endpoints, shards: { name }, mustExist: true }),
    }))
      file.push(...parts)
    node.close()
    return async function* () {
      yield* file
    }
  }

  async restore(backup: Backup): Promise<Place> {
    const plan = planRestore(await verifyBackup(backup(), 'file'), { members: this.#membersOf('new') })
    const read = () => readBackup(backup(), 'file')
    return await this.startCluster('new', async (world, nodeId) => {
      const storage = await openNodeStorage(world, `node-${nodeId}`, {
        identity: { clusterId: 'new', nodeId },
      })
      await restoreFiles(world, `node-${nodeId}`, nodeId, plan, read)
      await restoreNode(storage, nodeId, plan, read)
      await storage.close()
    })
  }

  #membersOf(cluster: string) {
    return Array.from({ length: this.#nodes }, (_, i) => ({ id: i + 1, address: `${cluster}${i + 1}:7400` }))
  }
}

export type SimulatedDisturbance = (firstHalf: FirstHalf, old: Place, site: SimulatedSite) => Promise<Place>

const undisturbed: SimulatedDisturbance = (firstHalf, old) => firstHalf().then(() => old)

/** Runs the program of this seed in the simulator: on one node for odd seeds, and on three for even ones. */
export async function simulateProgram(seed: number, disturb = undisturbed): Promise<Results> {
  const simulation = new Simulation({ seed })
  let results: Results | undefined
  simulation.process('application', async (world) => {
    const site = new SimulatedSite(simulation, world, seed % 2 === 1 ? 1 : 3)
    const old = await site.startCluster('old')
    results = await runProgram(world, seed, old, (firstHalf) => disturb(firstHalf, old, site))
  })
  await simulation.runUntil(() => results !== undefined, { limitMs: 600_000 })
  return results as Results
}
