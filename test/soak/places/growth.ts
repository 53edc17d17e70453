// A cluster of real processes grows and shrinks again, while clients write and read a sharded store.
import { type Althing, open } from 'althing'
import type { ShardAdmin, ShardsStatus } from '../../../src/core/contracts/shards.ts'
import { eventually, patienceMs, pause } from '../../processes/support/eventually.ts'
import { type ClusterMember, NodeCluster, timeout, world } from '../../processes/support/node-cluster.ts'
import { operator } from '../../processes/support/operator.ts'
import { startLoops } from './loops.ts'
import { WrittenKeys } from './written-keys.ts'

export interface GrowthOptions {
  /** From three to so many, and back. */
  readonly nodes: number
  /** A multiple of both sizes, or the load cannot be even. */
  readonly shards: number
  /** Calls that are counted at each size. */
  readonly calls: number
  /** How far a node's calls may be from the mean, as a share of it. Few calls differ by chance. */
  readonly deviationMax: number
  report?(text: string): void
}

export interface SizeReport {
  readonly nodes: number
  /** From the first change of members until copies and leaders were even. */
  readonly seconds: number
  readonly callsPerNode: readonly number[]
  /** Of the node that is furthest from the mean, as a share of it. */
  readonly deviation: number
}

export interface GrowthReport {
  readonly sizes: readonly SizeReport[]
  readonly acknowledged: number
  readonly failures: Readonly<Record<string, number>>
  readonly slowestPutMs: number
  readonly problems: readonly string[]
}

const name = 'growing'
const clients = 8
const restMs = 10
const tellEveryMs = 10_000

export async function growth(options: GrowthOptions): Promise<GrowthReport> {
  const cluster = await NodeCluster.startInsecure(3)
  const own = await open(cluster.url, { world, timeout })
  const althing = await open(`${cluster.url}?shards=${name}&count=${options.shards}`, {
    world,
    timeout,
  })
  const admin = (await own.raw.openShards?.()) as ShardAdmin
  try {
    return await new Growth(cluster, althing, admin, options).run()
  } finally {
    await admin.close()
    await Promise.all([althing.close(), own.close()])
    await cluster.stop()
  }
}

class Growth {
  readonly #cluster: NodeCluster
  readonly #althing: Althing
  readonly #admin: ShardAdmin
  readonly #options: GrowthOptions
  readonly #keys = new WrittenKeys()
  #slowestPutMs = 0

  constructor(cluster: NodeCluster, althing: Althing, admin: ShardAdmin, options: GrowthOptions) {
    this.#cluster = cluster
    this.#althing = althing
    this.#admin = admin
    this.#options = options
  }

  async run(): Promise<GrowthReport> {
    const stop = startLoops(clients, () => this.#call())
    const sizes: SizeReport[] = []
    try {
      sizes.push(await this.#measure(async () => {}))
      sizes.push(await this.#measure(() => this.#grow()))
      sizes.push(await this.#measure(() => this.#shrink()))
    } finally {
      await stop()
    }
    const uneven = sizes
      .filter(({ deviation }) => deviation > this.#options.deviationMax)
      .map(({ nodes, callsPerNode }) => `${nodes} nodes served ${callsPerNode.join(', ')} calls`)
    const { acknowledged, failures } = this.#keys
    const problems = [...uneven, ...(await this.#keys.problems(this.#althing))]
    return { sizes, acknowledged, failures, slowestPutMs: Math.round(this.#slowestPutMs), problems }
  }

  async #call(): Promise<void> {
    const startMs = performance.now()
    const key = await this.#keys.put(this.#althing)
    this.#slowestPutMs = Math.max(this.#slowestPutMs, performance.now() - startMs)
    if (key !== undefined) await this.#keys.readBack(this.#althing, key)
    await pause(restMs)
  }

  async #grow(): Promise<void> {
    while (this.#cluster.members.length < this.#options.nodes) {
      const { id, token } = await operator(this.#cluster, 'member', 'add')
      await this.#cluster.join(Number(id), String(token))
    }
  }

  /** The founders go first, so that no copy and no address is left of the beginning. */
  async #shrink(): Promise<void> {
    await Promise.all(this.#cluster.members.slice(0, -3).map((member) => this.#remove(member)))
  }

  async #remove(member: ClusterMember): Promise<void> {
    const id = String(member.id)
    await eventually(`node ${id} leaves`, () => operator(this.#cluster, 'member', 'remove', id))
    await member.process.ending()
    this.#cluster.takeOut(member)
  }

  async #measure(change: () => Promise<void>): Promise<SizeReport> {
    const startMs = performance.now()
    await change()
    const ids = this.#cluster.members.map(({ id }) => id)
    const before = await this.#until('the shards are even', (status) => isEven(status, ids))
    const seconds = Math.round(performance.now() - startMs) / 1_000
    const since = (status: ShardsStatus): number[] =>
      ids.map((id) => callsAt(status, id) - callsAt(before, id))
    const isEnough = (status: ShardsStatus): boolean =>
      isEven(status, ids) && sum(since(status)) >= this.#options.calls
    const callsPerNode = since(await this.#until('enough calls are counted', isEnough))
    const mean = sum(callsPerNode) / ids.length
    const deviation = Number(Math.max(...callsPerNode.map((calls) => Math.abs(calls / mean - 1))).toFixed(3))
    const report = { nodes: ids.length, seconds, callsPerNode, deviation }
    this.#options.report?.(JSON.stringify(report))
    return report
  }

  #until(what: string, isTrue: (status: ShardsStatus) => boolean): Promise<ShardsStatus> {
    let toldMs = performance.now()
    return eventually(
      what,
      async () => {
        await pause(400)
        const status = await this.#admin.describe(name)
        if (performance.now() - toldMs > tellEveryMs) {
          toldMs = performance.now()
          this.#options.report?.(`waiting until ${what}: ${shown(status)}; ${this.#keys.acknowledged} puts`)
        }
        return isTrue(status) && status
      },
      3 * patienceMs,
    )
  }
}

function isEven({ shards }: ShardsStatus, ids: readonly number[]): boolean {
  const copies = shards.flatMap((shard) => shard.copies)
  const leaders = copies.filter(({ report }) => report?.role === 'leader')
  const isShared = (all: typeof copies, total: number): boolean =>
    ids.every((id) => all.filter(({ node }) => node === id).length === total / ids.length)
  const isStill =
    shards.every(({ isMoving }) => !isMoving) && copies.every(({ report }) => report !== undefined)
  return isStill && isShared(copies, 3 * shards.length) && isShared(leaders, shards.length)
}

function shown({ shards }: ShardsStatus): string {
  const copies = shards.flatMap((shard) => shard.copies)
  const nodes = [...new Set(copies.map(({ node }) => node))].map((id) => {
    const own = copies.filter(({ node }) => node === id)
    return `node ${id} leads ${own.filter(({ report }) => report?.role === 'leader').length} of ${own.length}`
  })
  return `${nodes.sort().join(', ')}; ${shards.filter(({ isMoving }) => isMoving).length} move`
}

function callsAt({ shards }: ShardsStatus, id: number): number {
  return sum(
    shards
      .flatMap(({ copies }) => copies)
      .map(({ node, report }) => (node === id ? (report?.calls ?? 0) : 0)),
  )
}

function sum(values: readonly number[]): number {
  return values.reduce((a, b) => a + b, 0)
}
