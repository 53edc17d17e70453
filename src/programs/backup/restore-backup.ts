// Plans the first state of a new cluster from a verified backup, and writes it to each member's storage.
import { hash } from 'node:crypto'
import { formatTime } from '../../core/base/format-time.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import type { Random, World } from '../../core/contracts/world.ts'
import { writeSnapshot } from '../../core/model/snapshot.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { GroupId } from '../../cluster/replication/group-id.ts'
import type { GroupBeginning } from '../../cluster/storage/group-beginning.ts'
import type { NodeStorage } from '../../cluster/storage/node-storage.ts'
import type { Member } from '../../cluster/transport/peer-transport.ts'
import { checkMemberCount, namedProtocol } from '../../cluster/node/cluster-protocol.ts'
import { ownGroupName } from '../../cluster/groups/group-descriptor.ts'
import {
  bumpRevisionDefault,
  placeRestored,
  restoredOwnState,
  restoredState,
  withOrigin,
  beginWith,
} from '../../server/backup/restored-state.ts'
import { descriptorsIn } from '../../cluster/backup/backup-state.ts'
import type { BlockRestore, ReadAgain } from '../../server/backup/block-backup.ts'
import { declaredBackups } from './declared-backups.ts'
import type { RestoredGroup, RestorePlanOptions, VerifiedBackup } from '../../server/backup/backup-types.ts'

export interface RestorePlan {
  /** The groups that hold a store, group 1 first. */
  readonly groups: readonly RestoredGroup[]
  /** The id, in the backup, of the group that becomes group 1. */
  readonly mainGroupId: GroupId
  /** Each block's restore logic, with the groups that it writes itself, such as partitions and shards. */
  readonly blocks: readonly { readonly block: BlockRestore; readonly groups: Map<GroupId, GroupBeginning> }[]
}

// Plans a restore, and lets each block adjust the stores' states. Throws `invalid-argument` for bad members,
// `not-found` if no saved group can become group 1, and `conflict` if the backup has files without their bytes.
export function planRestore(backup: VerifiedBackup, options: RestorePlanOptions): RestorePlan {
  const plan = planStores(backup, options)
  const groups = plan.groups.map((group) => {
    let { state } = group
    for (const { block } of plan.blocks) state = block.adjust?.({ ...group, state }) ?? state
    return { ...group, state: group.id === 1 ? withOrigin(state, originOf(backup, group, options)) : state }
  })
  return { ...plan, groups }
}

/** Describes the restore, with a fingerprint of the backup and the options that decide the cluster's first state. */
function originOf(
  { manifest, end, groups }: VerifiedBackup,
  mainGroup: RestoredGroup,
  options: RestorePlanOptions,
): string {
  const { group = groups[0]?.group, bumpRevision = bumpRevisionDefault } = options
  const digest = hash(
    'sha256',
    JSON.stringify([end.sha256, group, bumpRevision, mainGroup.configuration.voters]),
  )
  return `the backup of ${formatTime(manifest.takenAtMs)} (restore ${digest.slice(0, 16)})`
}

/** Chooses the groups to restore, and places their replicas on the new members. */
function planStores(backup: VerifiedBackup, options: RestorePlanOptions): RestorePlan {
  // Each store's revision is raised by `bumpRevision`, so that fencing tokens issued after the backup are not reused.
  const { members, bumpRevision = bumpRevisionDefault, protocol = 'raft' } = options
  const memberIds = checkedIds(members)
  checkMemberCount('the number of members', protocol, memberIds.length)
  checkBump(bumpRevision)
  const main = backup.groups.find(({ group }) => group === (options.group ?? 1)) ?? onlyGroup(backup, options)
  // Only the old group 1 lists the other groups, so they are restored only along with it.
  const otherStores = main.group === 1 ? backup.groups.filter((each) => each !== main) : []
  const bumpedState = restoredState(main.state, bumpRevision)
  const blockRestores = declaredBackups().map((each) =>
    each.plan({ backup, own: main, bumpRevision, options }),
  )
  const descriptors = descriptorsIn(main.state).filter(
    (each) =>
      blockRestores.some((block) => block.restores?.(each)) ||
      otherStores.some(({ group }) => group === each.id),
  )
  const placement = placeRestored(descriptors, memberIds)
  const votersOf = (id: GroupId): NodeId[] => (placement.get(id) ?? []).toSorted((a, b) => a - b)

  const addresses = Object.fromEntries(members.map(({ id, address }) => [id, address]))
  const groups: RestoredGroup[] = [
    {
      id: 1,
      name: ownGroupName,
      state: restoredOwnState(bumpedState, memberIds, placement),
      configuration: { voters: memberIds, addresses, ...namedProtocol(protocol) },
    },
  ]
  for (const { group, name, state } of otherStores) {
    if (!placement.has(group)) continue
    const groupProtocol = descriptors.find(({ id }) => id === group)?.protocol
    const configuration = { voters: votersOf(group), ...(groupProtocol && { protocol: groupProtocol }) }
    groups.push({ id: group, name, state: restoredState(state, bumpRevision), configuration })
  }
  const blocks = blockRestores.map((block) => {
    const beginnings = descriptors
      .filter((each) => block.restores?.(each))
      .map(({ id, model, protocol }) => [id, { voters: votersOf(id), model, protocol }] as const)
    return { block, groups: new Map(beginnings) }
  })
  return { groups, mainGroupId: main.group, blocks }
}

/** Durably writes the files that blocks keep beside the groups of member `node`. */
export async function restoreFiles(
  world: World,
  directory: string,
  node: NodeId,
  plan: RestorePlan,
  readAgain: ReadAgain,
): Promise<void> {
  for (const { block } of plan.blocks) await block.writeFiles?.(world, directory, node, readAgain)
}

/**
 * Durably writes the groups of member `node`, each as a snapshot with an empty log. `readAgain` streams the backup
 * once more, for the blocks' data. Rejects with `conflict` if the storage is not empty.
 */
export async function restoreNode(
  storage: NodeStorage,
  node: NodeId,
  plan: RestorePlan,
  readAgain?: ReadAgain,
): Promise<void> {
  if (!storage.created || storage.groups.size > 0)
    throw new AlthingError(
      'conflict',
      'the folder already contains data: restore the backup into an empty folder',
    )
  for (const { block, groups } of plan.blocks) {
    const here = [...groups].filter(([, { voters }]) => voters.includes(node))
    await block.writeGroups?.(storage, new Map(here), readAgain)
  }
  for (const { id, state, configuration } of plan.groups)
    if (configuration.voters.includes(node))
      await beginWith(await storage.createGroup(id, configuration), configuration, writeSnapshot(state))
}

/** Adds a random suffix, so that the new cluster refuses the old one's members and clients, at any address. */
export function newClusterId(name: string, random: Random): string {
  return `${name}-${Buffer.from(random.bytes(6)).toString('hex')}`
}

/** Removes the suffix that {@link newClusterId} added. */
export function clusterNameOf(clusterId: string): string {
  return clusterId.replace(/-[0-9a-f]{12}$/, '')
}

function onlyGroup(backup: VerifiedBackup, { group }: RestorePlanOptions): VerifiedBackup['groups'][number] {
  const [only] = backup.groups
  if (group === undefined && only !== undefined && backup.groups.length === 1) return only
  const available = backup.groups.map((each) => `${each.group} (${each.name})`)
  throw new AlthingError(
    'not-found',
    `the backup has no group ${group ?? 1}; it has ${available.join(', ')}: choose one with --group as the store of the new cluster`,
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
