import { open, textCodec, TypedStore } from 'althing'
import { checkLinearizability, versionedKvModel } from 'althing/testing/checkers'
import { HistoryRecorder } from 'althing/testing/history'
import { expect } from 'vitest'
import { eventually } from '../support/eventually.ts'
import { type ClusterMember, clusterName, type NodeCluster, timeout, world } from '../support/node-cluster.ts'
import { ownCopy } from '../support/own-copy.ts'
import { effort, level } from '../../levels/level.ts'
import { OutageMeter } from './outages.ts'
import { FireClient, ledgerPrefix, readShared, sharedKeys } from './recorded-client.ts'

const judgeWithinMs = 120_000
const ledgerMin = 100

/** Clients that write and read all the while, and the word on what they saw. */
export class Load {
  readonly history = new HistoryRecorder(world.clock)
  readonly #outages = new OutageMeter()
  readonly #ledger = new Map<string, number>()
  readonly #players: readonly FireClient[]
  readonly #cluster: NodeCluster
  readonly #group: string | undefined
  readonly #url: string

  /** One client for each way to open a store. `group`: one with a copy on every node; default: the cluster's own. */
  static async start(cluster: NodeCluster, opens: readonly (typeof open)[], group?: string): Promise<Load> {
    const load = new Load(cluster, opens, group)
    await Promise.all(load.#players.map((player) => player.start()))
    return load
  }

  private constructor(cluster: NodeCluster, opens: readonly (typeof open)[], group: string | undefined) {
    this.#cluster = cluster
    this.#group = group
    this.#url = group === undefined ? cluster.url : `${cluster.url}/${group}`
    const shared = {
      url: this.#url,
      history: this.history,
      outages: this.#outages,
      ledger: this.#ledger,
      thinkMsMax: effort(120, undefined),
    }
    this.#players = opens.map((each, i) => new FireClient({ ...shared, name: `c${i + 1}`, open: each }))
  }

  /** Resolves when so many more writes have been acknowledged. */
  async served(writes: number): Promise<void> {
    const sinceMs = world.clock.monotonicMs()
    await eventually(`${writes} writes`, () => this.#outages.countSince(sinceMs) >= writes)
  }

  /** Stops, and judges: nothing acknowledged may be lost, and the history must be linearizable. */
  async judge(): Promise<void> {
    // In CI, the clients may need longer than the test for so many.
    if (level !== 'long')
      await eventually(`more than ${ledgerMin} ledger writes`, () => this.#ledger.size > ledgerMin)
    await Promise.all(this.#players.map((player) => player.stop()))
    const surprises = this.#players.flatMap((player) => player.surprises)
    expect(surprises, 'failures that no fault explains').toEqual([])
    await this.#readAll()
    const result = checkLinearizability(versionedKvModel(), this.history.operations(), {
      clock: world.clock,
      timeLimitMs: judgeWithinMs,
    })
    expect(result.verdict, result.violation?.message ?? result.reason).toBe('ok')
    await this.#expectOnEveryNode()
    expect(this.#ledger.size).toBeGreaterThan(ledgerMin)
  }

  async #expectOnEveryNode(): Promise<void> {
    const leader = await (await this.#cluster.leader()).ready()
    for (const member of this.#cluster.members) {
      await eventually(`node ${member.id} has caught up`, async () => {
        const status = await member.status()
        return status !== undefined && status.revision >= leader.revision
      })
      // A node's status does not say how far its copy of another group is.
      if (this.#group !== undefined)
        await eventually(
          `node ${member.id} has all writes`,
          async () => (await this.#lackedBy(member)).length === 0,
        )
      expect(await this.#lackedBy(member), `acknowledged writes that node ${member.id} lacks`).toEqual([])
    }
  }

  async #lackedBy(member: ClusterMember): Promise<readonly unknown[]> {
    const kvs = await ownCopy(member, ledgerPrefix, this.#group)
    const copy = new Map(kvs.map((kv) => [kv.key, kv.modRevision]))
    return [...this.#ledger].filter(([key, revision]) => copy.get(key) !== revision)
  }

  async #readAll(): Promise<void> {
    const althing = await open(this.#url, { world, timeout, clusterId: clusterName })
    const reader = this.history.client('last')
    const store = new TypedStore(althing.raw).as(textCodec)
    for (const key of sharedKeys) await readShared(reader, store, key)
    await althing.close()
  }
}
