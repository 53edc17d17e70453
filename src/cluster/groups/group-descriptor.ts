import { invalidArgument } from '../../core/contracts/errors.ts'
import { isConsensusProtocol } from '../../protocols/consensus.ts'
import { type GroupProtocol, type GroupView, isSyncProtocol, type SyncSet } from '../../protocols/machine.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { GroupId } from '../replication/group-id.ts'
import { quorumOf } from '../node/cluster-protocol.ts'

/**
 * What a group is and where its copies belong. Kept as JSON under `\0groups/ID` of group 1; all that happens to groups follows from these keys:
 *
 *     GroupRegistry   on the leader of group 1: alone writes descriptors, as operators ask, members come and go, and copies report
 *     KnownGroups     on every node: reads them
 *     GroupHost       on every node: makes the copies that belong there, and removes the others
 *     LedGroups       on the leader of each group: makes its members voters, hands it to the one that should lead, and reports
 *     GroupRoutes     on every node: the way from a client's connection to a group
 */
export interface GroupDescriptor {
  readonly id: GroupId
  /** Unique among the groups that exist. */
  readonly name: string
  /** What it holds: the name of a model that every member knows; absent: a store. */
  readonly model?: string
  /** How its copies are kept equal; absent: by raft. */
  readonly protocol?: GroupProtocol
  /** Primary-backup and chain: with fewer copies in sync nothing is committed. Absent: {@link minInSyncDefault}. */
  readonly minInSync?: number
  /** Primary-backup and chain: as its copies last had it decided. Absent: the founders, in epoch 1. */
  readonly sync?: SyncSet
  /** Quorum and multi-primary: holders that the cluster is removing. A move waits for every other holder, since each may have writes that no other has. */
  readonly evicted?: readonly NodeId[] | undefined
  /** How many copies are wanted, where there are as many members. */
  readonly replicas: number
  /** Where the copies belong now; the first is the one that should lead. */
  readonly members: readonly NodeId[]
  /** The voters that the group began with: what a founder's empty log stands for. */
  readonly founders: readonly NodeId[]
  /**
   * The voters as the group's leader last reported them, and who has been dropped from `members` since, for by then it may vote as well: these keep their
   * copy until the others have taken over. Empty before the first report.
   */
  readonly placed: readonly NodeId[]
  /**
   * Had a copy, or was to have one, and has not said yet that it has none any more. Until then it gets no other: what the copy that goes still acknowledges would
   * be taken for the word of the one that comes.
   */
  readonly former: readonly NodeId[]
  /** It keeps a copy in this region, and is led from there while such a copy answers. */
  readonly leaderRegion?: string
  /** An operator chose the members and the leader. They stay until one of them leaves the cluster, or the operator lets go. */
  readonly isPinned?: boolean
}

export const groupKeys = {
  prefix: '\0groups/',
  descriptor: (id: GroupId): string => `\0groups/${String(id).padStart(10, '0')}`,
  /** The next id to give out. */
  counter: '\0group-counter',
} as const

/** Groups in a cluster, partitions of topics among them. */
export const groupsMax = 1_000

/** What a group holds whose descriptor names no model. */
export const storeModel = 'store'

/** Group 1, under the name that stands for it. */
export const ownGroupName = 'default'

const namePattern = /^[a-z0-9][a-z0-9._-]{0,62}$/

/** Throws `invalid-argument`. */
export function checkGroupName(name: unknown): string {
  if (typeof name !== 'string' || !namePattern.test(name) || name === ownGroupName) {
    const allowed = `1 to 63 of a-z, 0-9, '.', '_' and '-', the first a letter or digit, and not '${ownGroupName}'`
    throw invalidArgument('name', name, allowed)
  }
  return name
}

const minInSyncDefault = 2

/** What the machine of a copy is told of the descriptor that was written at `revision`. */
export function viewOf(group: GroupDescriptor, revision: number): GroupView {
  const { members, evicted, minInSync = minInSyncDefault } = group
  return { revision, members, holders: holdersOf(group), evicted, minInSync, sync: syncOf(group) }
}

export function syncOf({ sync, founders }: GroupDescriptor): SyncSet {
  return sync ?? { epoch: 1, inSync: founders }
}

/** Before the first report these are the ones that it began with. */
export function holdersOf({ placed, founders }: GroupDescriptor): readonly NodeId[] {
  return placed.length > 0 ? placed : founders
}

/** The group with its `evicted` up to date; the same one where they are. `stays`: the node is a member of the cluster, and is not being removed. */
export function withEvicted(group: GroupDescriptor, stays: (node: NodeId) => boolean): GroupDescriptor {
  if (!converges(group)) return group
  const evicted = holdersOf(group).filter((id) => !stays(id))
  if (evicted.join() === (group.evicted ?? []).join()) return group
  return { ...group, evicted: evicted.length === 0 ? undefined : evicted }
}

function converges({ protocol }: GroupDescriptor): boolean {
  return protocol === 'quorum' || protocol === 'multi-primary'
}

/** Every copy is where it belongs. */
export function isSettled({ members, placed }: GroupDescriptor): boolean {
  return members.length === placed.length && members.every((id) => placed.includes(id))
}

/** A node keeps its copy until the group's leader has reported that it votes no more; before the first report nobody has been let go. */
export function belongsOn({ members, founders, placed, former }: GroupDescriptor, node: NodeId): boolean {
  if (members.includes(node) || placed.includes(node)) return true
  return placed.length === 0 && (founders.includes(node) || former.includes(node))
}

/** The copies are to be on `members` from now on. Who has to go keeps its copy, and its vote, until the group's leader reports anew. */
export function moveTo(group: GroupDescriptor, members: readonly NodeId[]): GroupDescriptor {
  const { placed, former } = group
  const gone = group.members.filter((id) => !members.includes(id))
  // A convergent copy counts only once its arrival has been reported.
  const unreported = placed.length === 0 || converges(group) ? [] : gone.filter((id) => !placed.includes(id))
  return {
    ...group,
    members,
    placed: [...placed, ...unreported],
    former: [...former.filter((id) => !gone.includes(id)), ...gone],
  }
}

/** The node has said that it has no copy any more, and kept what its copy stood for in elections: it may get another one. */
export function released(group: GroupDescriptor, node: NodeId): GroupDescriptor {
  return { ...group, former: group.former.filter((id) => id !== node) }
}

/**
 * Without this node the group could not go on, nor move to other members. While copies move it is not known here who votes by now, so nobody who may can
 * be spared.
 */
export function isNeeded(group: GroupDescriptor, node: NodeId, answering: ReadonlySet<NodeId>): boolean {
  if (!belongsOn(group, node)) return false
  if (!isSettled(group)) return true
  if (isSyncProtocol(group.protocol))
    return !syncOf(group).inSync.some((id) => id !== node && answering.has(id))
  const left = group.placed.filter((voter) => voter !== node && answering.has(voter))
  return left.length < votersNeeded(group, group.placed.length)
}

/** How many of so many voters must answer. Where copies do not run a consensus protocol, a majority counts. */
export function votersNeeded({ protocol }: GroupDescriptor, voters: number): number {
  return quorumOf(isConsensusProtocol(protocol) ? protocol : 'raft', voters)
}
