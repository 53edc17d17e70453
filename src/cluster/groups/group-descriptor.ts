import { invalidArgument } from '../../core/contracts/errors.ts'
import { isConsensusProtocol } from '../../protocols/consensus.ts'
import { type GroupProtocol, type GroupView, isSyncProtocol, type SyncSet } from '../../protocols/machine.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { GroupId } from '../replication/group-id.ts'
import { quorumOf } from '../node/cluster-protocol.ts'

/**
 * A group's settings and replica placement, stored as JSON under `\0groups/ID` in the default store.
 *
 * - `GroupRegistry`, on the cluster's leader, is the only writer of descriptors.
 * - `KnownGroups` reads them on every node.
 * - `GroupHost` creates and removes each node's replicas to match.
 * - `LedGroups`, on each group's leader, updates the voters, transfers leadership and reports progress.
 * - `GroupRoutes` routes client requests to a group.
 */
export interface GroupDescriptor {
  readonly id: GroupId
  /** The group's name, which is unique within the cluster. */
  readonly name: string
  /** The name of the group's data model. Default: a key-value store. */
  readonly model?: string
  /** The replication protocol. Default: raft. */
  readonly protocol?: GroupProtocol
  /**
   * For primary-backup and chain replication, the in-sync replicas needed to commit. Default:
   * {@link minInSyncDefault}.
   */
  readonly minInSync?: number
  /**
   * For primary-backup and chain replication, the replicas that hold every acknowledged write. Default: the
   * group's initial members, in epoch 1.
   */
  readonly sync?: SyncSet
  /**
   * For quorum and multi-primary groups, the replicas on members that are being removed. A move waits for all
   * other replicas, since each may have unique writes.
   */
  readonly evicted?: readonly NodeId[] | undefined
  /** The target number of replicas. A group never has more replicas than the cluster has members. */
  readonly replicas: number
  /** The members that should hold the replicas. The first is the preferred leader. */
  readonly members: readonly NodeId[]
  /** The group's initial voters. */
  readonly founders: readonly NodeId[]
  /**
   * The voters that the group's leader last reported, plus members since dropped from `members`. They keep
   * their replicas until the move is complete. Empty before the first report.
   */
  readonly placed: readonly NodeId[]
  /**
   * Members that have not yet confirmed removing their replica. They get no new one until they do, so that
   * acknowledgements of the old and new replicas cannot be confused.
   */
  readonly former: readonly NodeId[]
  /** The preferred region of the leader. The group keeps a replica there. */
  readonly leaderRegion?: string
  /** Whether an operator chose the placement. It stays until it is unpinned, or one of its members leaves. */
  readonly isPinned?: boolean
}

export const groupKeys = {
  prefix: '\0groups/',
  descriptor: (id: GroupId): string => `\0groups/${String(id).padStart(10, '0')}`,
  /** The key of the next group ID to assign. */
  counter: '\0group-counter',
} as const

/** The most groups in a cluster, including the partitions of topics. */
export const maxGroups = 1_000

/** The data model of a group whose descriptor names none. */
export const storeModel = 'store'

/** The name of the default store, which is group 1. */
export const ownGroupName = 'default'

const namePattern = /^[a-z0-9][a-z0-9._-]{0,62}$/

/** Validates a group's name. Throws `invalid-argument`. */
export function checkGroupName(name: unknown): string {
  if (typeof name !== 'string' || !namePattern.test(name) || name === ownGroupName) {
    const allowed = `1 to 63 of a-z, 0-9, '.', '_' and '-', the first a letter or digit, and not '${ownGroupName}'`
    throw invalidArgument('name', name, allowed)
  }
  return name
}

const minInSyncDefault = 2

/** The placement that a replica's protocol is given, from the descriptor written at `revision`. */
export function viewOf(group: GroupDescriptor, revision: number): GroupView {
  const { members, evicted, minInSync = minInSyncDefault } = group
  return { revision, members, holders: holdersOf(group), evicted, minInSync, sync: syncOf(group) }
}

export function syncOf({ sync, founders }: GroupDescriptor): SyncSet {
  return sync ?? { epoch: 1, inSync: founders }
}

/** The nodes that hold the data: the last reported voters, or the founders before the first report. */
export function holdersOf({ placed, founders }: GroupDescriptor): readonly NodeId[] {
  return placed.length > 0 ? placed : founders
}

/** Lists a leaderless group's replicas on leaving nodes in `evicted`. Returns the same object if nothing changes. */
export function withEvicted(group: GroupDescriptor, stays: (node: NodeId) => boolean): GroupDescriptor {
  if (!isLeaderless(group)) return group
  const evicted = holdersOf(group).filter((id) => !stays(id))
  if (evicted.join() === (group.evicted ?? []).join()) return group
  return { ...group, evicted: evicted.length === 0 ? undefined : evicted }
}

function isLeaderless({ protocol }: GroupDescriptor): boolean {
  return protocol === 'quorum' || protocol === 'multi-primary'
}

/** Whether every replica is where it should be. */
export function isSettled({ members, placed }: GroupDescriptor): boolean {
  return members.length === placed.length && members.every((id) => placed.includes(id))
}

/** Whether the node should have a replica. It keeps one until the group's leader reports that it no longer votes. */
export function belongsOn({ members, founders, placed, former }: GroupDescriptor, node: NodeId): boolean {
  if (members.includes(node) || placed.includes(node)) return true
  return placed.length === 0 && (founders.includes(node) || former.includes(node))
}

/** Starts a move to `members`. Departing nodes keep their replica and vote until the group's leader reports again. */
export function moveTo(group: GroupDescriptor, members: readonly NodeId[]): GroupDescriptor {
  const { placed, former } = group
  const departing = group.members.filter((id) => !members.includes(id))
  // A departing member may have become a voter since the last report, so it counts as placed. In a leaderless group,
  // a replica counts only once its arrival has been reported.
  const possibleVoters =
    placed.length === 0 || isLeaderless(group) ? [] : departing.filter((id) => !placed.includes(id))
  return {
    ...group,
    members,
    placed: [...placed, ...possibleVoters],
    former: [...former.filter((id) => !departing.includes(id)), ...departing],
  }
}

/** Records that the node has removed its replica, and saved what it needs to vote safely. So it may get a new one. */
export function released(group: GroupDescriptor, node: NodeId): GroupDescriptor {
  return { ...group, former: group.former.filter((id) => id !== node) }
}

/**
 * Whether the group needs this node to keep serving, or to move. During a move, the current voters are not known
 * here, so every possible one is needed.
 */
export function isNeeded(group: GroupDescriptor, node: NodeId, answering: ReadonlySet<NodeId>): boolean {
  if (!belongsOn(group, node)) return false
  if (!isSettled(group)) return true
  if (isSyncProtocol(group.protocol))
    return !syncOf(group).inSync.some((id) => id !== node && answering.has(id))
  const others = group.placed.filter((voter) => voter !== node && answering.has(voter))
  return others.length < votersNeeded(group, group.placed.length)
}

/** How many of this many voters must respond. Groups without a consensus protocol need a majority. */
export function votersNeeded({ protocol }: GroupDescriptor, voters: number): number {
  return quorumOf(isConsensusProtocol(protocol) ? protocol : 'raft', voters)
}
