import type { Blobs, GetBlobOptions } from '../../../core/contracts/blobs.ts'
import type { BlockAdmin, BlockSettings, BlocksStatus } from '../../../core/contracts/block-admin.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { SimulatedDisk } from '../../../testing/world/simulated-disk.ts'
import { GrowingCluster, sleep } from '../../../cluster/node/growing-cluster.test-support.ts'
import { BlockCatalog } from './block-catalog.ts'
import { type BlockRecord, fileName, type Piece } from './block-record.ts'

export const blockBytes = 128 * 1024

/** A client of blobs on a simulated cluster, which can look at its disks. */
export class BlockScene {
  readonly cluster: GrowingCluster
  readonly world: World
  readonly blobs: Blobs
  readonly admin: BlockAdmin

  constructor(cluster: GrowingCluster, world: World, blobs: Blobs) {
    this.cluster = cluster
    this.world = world
    this.blobs = blobs
    this.admin = blobs.admin as BlockAdmin
  }

  get records(): BlockRecord[] {
    const { leader } = this.cluster
    return leader === undefined ? [] : new BlockCatalog(leader.host).all.map(({ record }) => record)
  }

  /** Of all nodes that run. */
  get files(): string[] {
    return this.cluster.running
      .flatMap(({ id }) =>
        this.diskOf(id)
          .names.files()
          .map(([path]) => path),
      )
      .filter((path) => path.includes('/blocks/'))
  }

  diskOf(node: number): SimulatedDisk {
    return this.cluster.processOf(node).disk
  }

  /** Resolves with its bytes. */
  async put(key: string, size: number): Promise<Buffer> {
    const bytes = Buffer.from(this.world.random.bytes(size))
    await this.blobs.put(key, bytes)
    return bytes
  }

  async read(key: string, options?: GetBlobOptions): Promise<Buffer> {
    const chunks: Uint8Array[] = []
    for await (const chunk of (await this.blobs.get(key, options)).body) chunks.push(chunk)
    return Buffer.concat(chunks)
  }

  flip({ id }: BlockRecord, piece: Piece, byte: number): void {
    this.diskOf(piece.node).flipBit(`node-${piece.node}/blocks/${fileName(id, piece)}`, byte, 3)
  }

  async crash(...nodes: number[]): Promise<void> {
    this.cluster.simulation.after(0, () => nodes.forEach((node) => this.cluster.processOf(node).crash()))
    await sleep(this.world, 1)
  }

  async start(...nodes: number[]): Promise<void> {
    this.cluster.simulation.after(0, () => nodes.forEach((node) => this.cluster.processOf(node).start()))
    await sleep(this.world, 1)
  }

  async until(isSo: (status: BlocksStatus) => boolean): Promise<BlocksStatus> {
    for (let n = 0; ; n++) {
      const status = await this.admin.status()
      if (isSo(status)) return status
      if (n === 240) throw new Error(`not within two minutes: ${JSON.stringify(status)}`)
      await sleep(this.world, 500)
    }
  }

  whenWhole(): Promise<BlocksStatus> {
    return this.until(({ degraded, unreadable, pending }) => degraded + unreadable + pending === 0)
  }
}

/** Node `n` is in zone `n % 3`. */
export async function withBlocks(
  { nodes, seed = 1, ...settings }: { nodes: number; seed?: number } & Partial<BlockSettings>,
  body: (scene: BlockScene) => Promise<void>,
): Promise<void> {
  const cluster = new GrowingCluster(seed, nodes, (id) => ({ zone: `z${id % 3}` }))
  await cluster.client(async (world) => {
    const store = cluster.store(world)
    const scene = new BlockScene(cluster, world, await store.openBlobs())
    await scene.admin.configure({ blockBytes, deadAfterMs: 6_000, tidyEveryMs: 2_000, ...settings })
    await sleep(world, 1_500)
    await body(scene)
    await store.close()
  }, 7_200_000)
}
