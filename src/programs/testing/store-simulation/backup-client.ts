import { pause } from '../../../core/contracts/waiting.ts'
import { isSystemKey } from '../../../core/model/system-keys.ts'
import type { ClusterNode } from '../../../cluster/node/cluster-node.ts'
import { planRestore, restoreNode } from '../../backup/restore-backup.ts'
import { takeBackup } from '../../backup/take-backup.ts'
import { verifyBackup } from '../../backup/verify-backup.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import type { StoreState } from '../../../core/model/snapshot.ts'
import type { GroupId } from '../../../cluster/replication/group-id.ts'
import type { Member } from '../../../cluster/transport/peer-transport.ts'
import { openNodeStorage } from '../../../cluster/storage/node-storage.ts'
import { sameKeyValue } from '../../../testing/checkers/event-log.ts'
import { minMembers } from '../../../cluster/node/cluster-protocol.ts'
import { atNode, type ClientContext, type ClientProgram } from './client-process.ts'
import type { StoreCluster } from '../../../testing/store-simulation/store-cluster.ts'
import { simulatedKeys } from '../../../testing/store-simulation/simulated-keys.ts'
import { openClusterNode } from '../../../blocks/open-node.ts'
import { openClusterStore } from '../../../blocks/open-stores.ts'
import type { VerifiedBackup } from '../../../server/backup/backup-types.ts'
import { attempt, think } from '../../../testing/store-simulation/client-calls.ts'

const callTimeoutMs = 5_000
const restoredId = 'restored'
const invariant = 'backup-is-the-store'

/** Takes backups under faults, compares each with the committed log, and restores a new cluster from the first. */
export class BackupClient {
  readonly #cluster: StoreCluster
  #isRestored = false

  constructor(cluster: StoreCluster) {
    this.#cluster = cluster
  }

  readonly run: ClientProgram = async (context) => {
    while (!context.isStopping()) {
      await think(context, context.configuration.backupMsMean)
      const calledAt = context.nowMs()
      const backup = await attempt(context, () => this.#take(context), ['not-found'])
      if (backup === undefined) continue
      const revision = backup.groups.find(({ group }) => group === 1)?.revision ?? 0
      const head = { kind: 'revision', client: context.name, calledAt, returnedAt: context.nowMs() } as const
      if (revision > 0) context.observations.answers.push({ ...head, revision })
      context.counts.backups++
      this.#compareWithLog(context, backup)
      if (this.#isRestored) continue
      this.#isRestored = true
      await this.#restore(context, backup)
      context.counts.restores++
    }
  }

  #take(context: ClientContext): Promise<VerifiedBackup> {
    return atNode(context, context.random.pick(context.endpoints), callTimeoutMs, async (node) => {
      const listed = (await node.operate('backup.list')) as unknown as readonly { readonly group: number }[]
      const groups = listed.map(({ group }) => ({ group, node }))
      const chunks: Uint8Array[] = []
      for await (const parts of takeBackup({ groups, takenAtMs: 0 })) chunks.push(...parts)
      return await verifyBackup(streamOf(chunks), 'backup')
    })
  }

  /** Each group in the backup must match the log at the revision that the backup names. */
  #compareWithLog({ observations }: ClientContext, { groups }: VerifiedBackup): void {
    for (const { group, revision, state } of groups) {
      const log = this.#cluster.group(group).log
      const truth = log.events.stateAt({ key: '', end: null }, revision)
      const problem =
        revision > log.model.revision
          ? `is of revision ${revision}, which the log has not reached`
          : differenceOf(truth, new Map(entriesOf(state)))
      if (problem !== undefined) observations.violated(invariant, `the backup of group ${group} ${problem}`)
    }
  }

  async #restore(context: ClientContext, backup: VerifiedBackup): Promise<void> {
    const { clusterProtocol: protocol = 'raft' } = context.configuration
    const size = Math.max(minMembers(protocol), context.random.pick([1, 3]))
    const keys = simulatedKeys(protocol, size)
    const members = Array.from({ length: size }, (_, i) => ({
      id: i + 1,
      address: `restored${i + 1}:7400`,
    }))
    const plan = planRestore(backup, { members, protocol })
    const nodes = new Map<number, ClusterNode>()
    const processes = members.map(({ id }) =>
      context.simulation.process(`restored${id}`, async (world) => {
        const storage = await openNodeStorage(world, `node-${id}`, {
          identity: { clusterId: restoredId, nodeId: id },
        })
        if (storage.created) await restoreNode(storage, id, plan)
        await storage.close()
        const node = await openClusterNode({ world, id, clusterId: restoredId, members, keys: keys.get(id) })
        nodes.set(id, node)
        const failure = await node.closed
        if (failure !== undefined) throw failure
      }),
    )
    await this.#compareRestored(context, members, backup)
    for (const { id, state } of plan.groups) {
      for (const node of nodes.values()) this.#compareReplica(context, node, id, state)
    }
    for (const process of processes) process.crash('power')
  }

  /** Checks what a client of the new cluster reads. Leases may have ended there, so their keys are left out. */
  async #compareRestored(
    context: ClientContext,
    members: readonly Member[],
    { groups }: VerifiedBackup,
  ): Promise<void> {
    const { world, credentials, observations } = context
    const store = openClusterStore(world, {
      endpoints: members.map(({ address }) => address),
      timeoutMs: callTimeoutMs,
      credentials,
    })
    const read = (): Promise<readonly KeyValue[]> => allOf(store)
    let kvs = await attempt(context, read)
    for (; kvs === undefined; kvs = await attempt(context, read)) await pause(world, 200)
    await store.close()
    const state = groups.find(({ group }) => group === 1)?.state
    if (state === undefined) return
    const problem = differenceOf(unleasedKeysOf(state), withoutLeased(kvs.map((kv) => [kv.key, kv])))
    if (problem !== undefined) observations.violated(invariant, `the restored cluster ${problem}`)
  }

  #compareReplica(
    { observations }: ClientContext,
    node: ClusterNode,
    group: GroupId,
    state: StoreState,
  ): void {
    const replica = node.groups.get(group)?.model.freeze()
    if (replica === undefined) return
    const problem = differenceOf(unleasedKeysOf(state), unleasedKeysOf(replica))
    if (problem !== undefined)
      observations.violated(invariant, `node ${node.id} of the restored cluster, group ${group}: ${problem}`)
  }
}

/** Reads all keys of clients, page by page. The cluster's own keys begin with a zero byte. */
async function allOf(store: ReturnType<typeof openClusterStore>): Promise<readonly KeyValue[]> {
  const found: KeyValue[] = []
  for (let key = '\u0001'; ;) {
    const { kvs, more } = await store.range({ key, end: null })
    found.push(...kvs)
    const last = kvs.at(-1)
    if (!more || last === undefined) return found
    key = `${last.key}\0`
  }
}

function unleasedKeysOf(state: StoreState): Map<string, KeyValue> {
  return withoutLeased(entriesOf(state))
}

function entriesOf({ keys }: StoreState): [string, KeyValue][] {
  return [...keys.current.values()].map((kv) => [kv.key, kv])
}

/** Keeps only the clients' keys that have no lease. */
function withoutLeased(entries: Iterable<readonly [string, KeyValue]>): Map<string, KeyValue> {
  return new Map([...entries].filter(([key, { lease }]) => lease === 0 && !isSystemKey(key)))
}

function differenceOf(
  wanted: ReadonlyMap<string, KeyValue>,
  found: ReadonlyMap<string, KeyValue>,
): string | undefined {
  for (const [key, kv] of wanted)
    if (!sameKeyValue(kv, found.get(key))) return `does not have ${JSON.stringify(key)} as it was`
  for (const key of found.keys())
    if (!wanted.has(key)) return `has ${JSON.stringify(key)}, which was not there`
  return undefined
}

async function* streamOf(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array, void, undefined> {
  yield* chunks
}
