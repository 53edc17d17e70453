import { hash } from 'node:crypto'
import { formatTime } from '../../core/base/format-time.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import { fileIdentityKey } from '../../core/contracts/file-marks.ts'
import type { Random } from '../../core/contracts/world.ts'
import { PartitionModel } from '../../blocks/topics/model/partition-model.ts'
import { positionOf } from '../../blocks/shards/model/division.ts'
import { ShardFinder } from '../../blocks/shards/model/shard-map.ts'
import { type StoreState, writeSnapshot } from '../../core/model/snapshot.ts'
import type { ConsensusProtocol } from '../../protocols/consensus.ts'
import type { Configuration, NodeId } from '../../protocols/raft/types.ts'
import type { GroupId } from '../../cluster/replication/group-id.ts'
import type { GroupBeginning } from '../../cluster/storage/group-beginning.ts'
import { filesOf, type NodeStorage, type OpenedGroup } from '../../cluster/storage/node-storage.ts'
import type { Member } from '../../cluster/transport/peer-transport.ts'
import { PartitionRestorer } from '../../blocks/topics/server/log/frozen-partition.ts'
import { logModel } from '../../blocks/topics/server/log/topic-catalog.ts'
import { checkMemberCount, namedProtocol } from '../../cluster/node/cluster-protocol.ts'
import { ownGroupName } from '../../cluster/groups/group-descriptor.ts'
import { restoredPosition } from '../../cluster/members/origin.ts'
import type { BackupPart } from './backup-reader.ts'
import { keysInBlock, shardMapsIn } from '../../blocks/shards/server/backup-shards.ts'
import { placeBlocks, type RestoredBlocks } from '../../blocks/files/server/restore-blocks.ts'
import {
  builderOf,
  restoredMap,
  type RestoredShards,
  type ShardBuilder,
} from '../../blocks/shards/server/restore-shards.ts'
import {
  assertBytesRestored,
  marksIn,
  withoutIdleIdentity,
} from '../../blocks/files/server/restored-files.ts'
import {
  bumpRevisionDefault,
  descriptorsIn,
  placeRestored,
  restoredOwnState,
  restoredState,
  withOrigin,
} from './restored-state.ts'
import type { VerifiedBackup } from './verify-backup.ts'

export interface RestorePlanOptions {
  /** All members of the new cluster. */
  readonly members: readonly Member[]
  /** Of the new cluster (default raft), whatever the old one ran. Named groups keep theirs. */
  readonly protocol?: ConsensusProtocol | undefined
  /** Revisions that each store is ahead of its backup (default 1,000,000; 0: none). See {@link restoredState}. */
  readonly bumpRevision?: number
  /** The group of the backup that becomes the store of the new cluster (default: group 1, or the only one there is). With another than group 1 only that one is restored. */
  readonly group?: GroupId
  /** The bytes of files are not in the backup, and the original store will not use the same ones as its copy. Default: such a backup is refused. */
  readonly blobsElsewhere?: boolean
}

/** One group of the new cluster. */
export interface RestoredGroup {
  readonly id: GroupId
  readonly name: string
  readonly state: StoreState
  readonly configuration: GroupBeginning
}

/** One partition of a topic in the new cluster. */
export interface RestoredPartition {
  readonly id: GroupId
  /** `undefined`: the backup lacks it, and it begins empty. */
  readonly snapshot: readonly Uint8Array[] | undefined
  readonly configuration: Configuration
}

export interface RestorePlan {
  readonly groups: readonly RestoredGroup[]
  readonly partitions: readonly RestoredPartition[]
  readonly shards: readonly RestoredShards[]
  /** Of each shard, by its id. */
  readonly shardGroups: ReadonlyMap<GroupId, GroupBeginning>
  /** For `restoreBlocks`. */
  readonly blocks: RestoredBlocks['holders']
}

/**
 * What the new cluster begins with. Throws `invalid-argument` (the members), or `not-found` when the backup does not have what a cluster needs: the store
 * of group 1, or one group that takes its place. Throws `conflict` for files without their bytes.
 */
export function planRestore(backup: VerifiedBackup, options: RestorePlanOptions): RestorePlan {
  const plan = planStores(backup, options)
  const [own, ...others] = plan.groups as [RestoredGroup, ...RestoredGroup[]]
  const saved = (options.group ?? 1) === 1 ? backup.blocks?.whole : undefined
  const { state, holders } = placeBlocks(own.state, saved, own.configuration.voters)
  const groups = [{ ...own, state: withOrigin(state, originOf(backup, own, options)) }, ...others].map(
    (each) => ({
      ...each,
      state: withoutIdleIdentity(each.state),
    }),
  )
  if (options.blobsElsewhere !== true) {
    for (const group of groups) assertBytesRestored(group.name, marksIn(group.state), state)
    for (const [name, marks] of plan.shards.length === 0 ? [] : backup.shardFiles)
      assertBytesRestored(name, marks, state)
  }
  return { ...plan, groups, blocks: holders }
}

/** Names all that decides the first state of the new cluster. */
function originOf(
  { manifest, end, groups }: VerifiedBackup,
  own: RestoredGroup,
  options: RestorePlanOptions,
): string {
  const { group = groups[0]?.group, bumpRevision = bumpRevisionDefault } = options
  const digest = hash('sha256', JSON.stringify([end.sha256, group, bumpRevision, own.configuration.voters]))
  return `the backup of ${formatTime(manifest.takenAtMs)} (restore ${digest.slice(0, 16)})`
}

function planStores(backup: VerifiedBackup, options: RestorePlanOptions): Omit<RestorePlan, 'blocks'> {
  const { members, bumpRevision = bumpRevisionDefault, protocol = 'raft' } = options
  const ids = checkedIds(members)
  checkMemberCount('the number of members', protocol, ids.length)
  checkBump(bumpRevision)
  const own = backup.groups.find(({ group }) => group === (options.group ?? 1)) ?? onlyGroup(backup, options)
  const others = own.group === 1 ? backup.groups.filter((each) => each !== own) : []
  const bumped = restoredState(own.state, bumpRevision)
  const shards = shardMapsIn(own.state).map((map) => {
    const saved = backup.shards.find(({ store }) => store === map.settings.name)?.revision ?? 0
    const revision = Math.max(1, saved, ...map.shards.map(({ since }) => since)) + bumpRevision
    const hasFileBytes = backup.shardFiles.get(map.settings.name)?.hasBytes === true
    return {
      map: restoredMap(map, revision),
      revision,
      nextSession: bumped.sessions.nextSession,
      hasFileBytes,
    }
  })
  const maps = shards.map(({ map }) => map)
  const shardIds = new Set(maps.flatMap((map) => map.shards.map(({ id }) => id)))
  const descriptors = descriptorsIn(own.state).filter(
    ({ id, model }) => model === logModel || shardIds.has(id) || others.some(({ group }) => group === id),
  )
  const placement = placeRestored(descriptors, ids)
  const addresses = Object.fromEntries(members.map(({ id, address }) => [id, address]))
  const ownState = restoredOwnState(bumped, ids, placement, maps)
  const votersOf = (id: GroupId): NodeId[] => (placement.get(id) ?? []).toSorted((a, b) => a - b)
  const groups: RestoredGroup[] = [
    {
      id: 1,
      name: ownGroupName,
      state: ownState,
      configuration: { voters: ids, addresses, ...namedProtocol(protocol) },
    },
  ]
  for (const { group, name, state } of others) {
    const voters = placement.get(group)
    if (voters === undefined) continue
    const protocol = descriptors.find(({ id }) => id === group)?.protocol
    const configuration = { voters: [...voters].sort((a, b) => a - b), ...(protocol && { protocol }) }
    groups.push({ id: group, name, state: restoredState(state, bumpRevision), configuration })
  }
  const partitions = descriptors
    .filter(({ model }) => model === logModel)
    .map(({ id }) => ({
      id,
      snapshot: backup.partitions.find(({ group }) => group === id)?.snapshot,
      configuration: { voters: votersOf(id), model: logModel },
    }))
  const shardGroups = descriptors
    .filter(({ id }) => shardIds.has(id))
    .map(({ id, model, protocol }) => [id, { voters: votersOf(id), model, protocol }] as const)
  return { groups, partitions, shards, shardGroups: new Map(shardGroups) }
}

/**
 * Writes into the empty storage of member `node` what the plan gives it: durable when resolved. The node that is started on it finds the state as a snapshot that its log
 * begins after. Rejects with `conflict` when the storage is not empty. `readAgain` gives the backup once more, for the records of topics and the keys of shards.
 */
export async function restoreNode(
  storage: NodeStorage,
  node: NodeId,
  plan: RestorePlan,
  readAgain?: () => AsyncIterable<BackupPart>,
): Promise<void> {
  if (!storage.created || storage.groups.size > 0)
    throw new AlthingError(
      'conflict',
      'the folder holds data already: a backup is restored into an empty one',
    )
  const own = plan.partitions.filter(({ configuration }) => configuration.voters.includes(node))
  await restorePartitions(storage, own, readAgain)
  await restoreShards(storage, node, plan, readAgain)
  for (const { id, state, configuration } of plan.groups)
    if (configuration.voters.includes(node))
      await beginWith(await storage.createGroup(id, configuration), configuration, writeSnapshot(state))
}

async function restorePartitions(
  storage: NodeStorage,
  partitions: readonly RestoredPartition[],
  readAgain: (() => AsyncIterable<BackupPart>) | undefined,
): Promise<void> {
  const left = new Map(partitions.map((each) => [each.id, each]))
  const open = async ({ id, snapshot, configuration }: RestoredPartition) => {
    left.delete(id)
    const opened = await storage.createGroup(id, configuration)
    const model = new PartitionModel()
    if (snapshot !== undefined) model.restore(snapshot)
    const restorer = await PartitionRestorer.open(filesOf(opened), model)
    return { restorer, finish: async () => await beginWith(opened, configuration, await restorer.finish()) }
  }
  for (const each of partitions) if (each.snapshot === undefined) await (await open(each)).finish()
  let current: Awaited<ReturnType<typeof open>> | undefined
  for await (const part of left.size === 0 ? [] : (readAgain?.() ?? [])) {
    const wanted = part.type === 'partition' ? left.get(part.partition.group) : undefined
    if (wanted !== undefined) current = await open(wanted)
    else if (part.type === 'frames') await current?.restorer.add(part.data)
    else if (part.type === 'groupEnd') {
      await current?.finish()
      current = undefined
    }
  }
  if (left.size > 0) throw new AlthingError('corrupt', 'the backup has lost partitions since it was checked')
}

/** Holds in memory this node's shards of one store at a time. */
async function restoreShards(
  storage: NodeStorage,
  node: NodeId,
  { shards, shardGroups }: RestorePlan,
  readAgain: (() => AsyncIterable<BackupPart>) | undefined,
): Promise<void> {
  const left = new Map(shards.map((each) => [each.map.settings.name, each]))
  const builders = new Map<GroupId, ShardBuilder>()
  let finder: ShardFinder | undefined
  for await (const part of left.size === 0 ? [] : (readAgain?.() ?? [])) {
    const store = part.type === 'shards' ? left.get(part.shards.store) : undefined
    if (store !== undefined) {
      finder = new ShardFinder(store.map)
      for (const shard of store.map.shards)
        if (shardGroups.get(shard.id)?.voters.includes(node)) builders.set(shard.id, builderOf(store, shard))
    } else if (finder !== undefined && part.type === 'data') {
      const keepsIdentity = left.get(finder.map.settings.name)?.hasFileBytes === true
      for (const kv of keysInBlock(part.data).kvs.filter(
        ({ key }) => keepsIdentity || key !== fileIdentityKey,
      ))
        builders.get(finder.at(positionOf(finder.map.settings.by, kv.key)).id)?.add(kv)
    } else if (finder !== undefined) {
      for (const [id, builder] of builders) {
        const beginning = shardGroups.get(id) as GroupBeginning
        await beginWith(await storage.createGroup(id, beginning), beginning, builder.snapshot())
      }
      left.delete(finder.map.settings.name)
      builders.clear()
      finder = undefined
    }
  }
  if (left.size > 0)
    throw new AlthingError('corrupt', 'the backup has lost sharded stores since it was checked')
}

async function beginWith(
  { storage }: OpenedGroup,
  configuration: Configuration,
  snapshot: Iterable<Uint8Array>,
): Promise<void> {
  const meta = { ...restoredPosition, configuration }
  await storage.saveSnapshot(meta, snapshot)
  await storage.resetTo(meta, { term: meta.term, vote: 0 })
}

/** The id of a new cluster: members and clients of the old one are refused by it, whatever addresses it has. */
export function newClusterId(name: string, random: Random): string {
  return `${name}-${Buffer.from(random.bytes(6)).toString('hex')}`
}

/** The name that an id was made of. */
export function clusterNameOf(clusterId: string): string {
  return clusterId.replace(/-[0-9a-f]{12}$/, '')
}

function onlyGroup(backup: VerifiedBackup, { group }: RestorePlanOptions): VerifiedBackup['groups'][number] {
  const [only] = backup.groups
  if (group === undefined && only !== undefined && backup.groups.length === 1) return only
  const have = backup.groups.map((each) => `${each.group} (${each.name})`)
  throw new AlthingError(
    'not-found',
    `the backup has no group ${group ?? 1}; it has ${have.join(', ')}: name one that is to be the store of the new cluster`,
  )
}

function checkedIds(members: readonly Member[]): NodeId[] {
  const ids = members.map(({ id }) => id).sort((a, b) => a - b)
  const areIds = ids.every((id) => Number.isSafeInteger(id) && id > 0)
  if (ids.length === 0 || !areIds || new Set(ids).size !== ids.length)
    throw invalidArgument('members', ids, 'a list of whole numbers > 0, each once')
  return ids
}

function checkBump(bumpRevision: number): void {
  if (!Number.isSafeInteger(bumpRevision) || bumpRevision < 0 || bumpRevision > 2 ** 40)
    throw invalidArgument('bumpRevision', bumpRevision, 'a whole number from 0 to 2^40')
}
