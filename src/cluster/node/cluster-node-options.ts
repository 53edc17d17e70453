import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { NodeLocation } from '../../core/contracts/location.ts'
import type { World } from '../../core/contracts/world.ts'
import {
  type ConsensusProtocol,
  isConsensusProtocol,
  protocolCapabilities,
} from '../../protocols/consensus.ts'
import type { Keyring } from '../../protocols/keyring.ts'
import type { MachineOptions } from '../../protocols/machine.ts'
import type { Configuration, NodeId, RaftOptions } from '../../protocols/raft/types.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { Member } from '../transport/peer-transport.ts'
import type { GroupBeginning } from '../storage/group-beginning.ts'
import type { DiskStorageOptions, PartitionOptions } from '../storage/storage.ts'
import type { OpenCopy } from '../store/group-copy.ts'
import type { StoreBounds } from '../store/store-admission.ts'
import type { StoreHostOptions } from '../store/store-host.ts'
import type { WatchHubBounds } from '../store/watch-hub.ts'
import { type MemberKeys, namedProtocol } from './cluster-protocol.ts'
import type { NodeAccessOptions } from './node-access.ts'
import type { DoorStatus, NodeVitals } from './node-status.ts'
import type { LinkDelays } from '../serving/link-delays.ts'
import { checkedLingerMs } from '../replication/linger.ts'
import type { GroupObserver } from '../replication/group-shell-options.ts'

export interface ClusterNodeOptions extends NodeLocation {
  readonly world: World
  readonly id: NodeId
  /**
   * The founding members, this one included; the same list on every founder. They count when the folder is new, as the group's first configuration: later the log
   * says who belongs to the cluster, and only addresses that it does not know are taken from here. With `join`: the members to ask for admission, and this
   * node. May be empty where the folder holds a member's data.
   */
  readonly members: readonly Member[]
  /** The node is new and was invited (`member.add` gives the token that holds this secret): it founds nothing, and asks `members` to let it in. */
  readonly join?: { readonly secret: string }
  /** The same on every member; nodes and clients of another cluster are refused. */
  readonly clusterId: string
  /** Replicates group 1, the default store. The same on all members. A folder keeps the one that it was made with. Default: the folder's, and raft for a new one. */
  readonly protocol?: ConsensusProtocol | undefined
  /** Needed where the protocol tolerates liars, and refused elsewhere. */
  readonly keys?: MemberKeys | undefined
  /** Address to listen on; default: this member's own. */
  readonly listen?: string
  /** Folder within the world's disk (default `node-ID`). */
  readonly directory?: string
  /** For drills: callers from other regions are served as if they were so far away. The same on all nodes. */
  readonly delays?: LinkDelays
  /** Shown in the status. */
  readonly version?: string
  readonly httpAddress?: string
  /** How the process does, for the status. */
  readonly vitals?: () => NodeVitals
  /** The front doors of this node; `undefined` while they are being opened. Default: none. */
  readonly doors?: () => readonly DoorStatus[] | undefined
  /** Of every group of the node. */
  readonly raft?: Partial<Omit<RaftOptions, 'id'>>
  /** Sizes of the files on disk; see `DiskStorageOptions`. */
  readonly files?: Omit<DiskStorageOptions, 'identity'>
  readonly snapshotEntries?: number
  /** See `StoreHostOptions`. */
  readonly keepRevisions?: number
  readonly snapshotBytes?: number
  readonly snapshotAgeMs?: number
  readonly keepEntries?: number
  /** A busy store that this node leads starts one round of consensus in this time. It saves CPU and syncs, and adds latency. Default 0, at most 50. */
  readonly lingerMs?: number
  /** Bounds of each store of which this node has a copy. The same on all nodes: the leader's hold. */
  readonly store?: StoreNodeOptions
  readonly log?: PartitionOptions
  /** What groups can hold besides stores and partitions, by the name in their descriptor. The same on all nodes. */
  readonly models?: Readonly<Record<string, OpenCopy>>
  /** Of group 1. */
  readonly observer?: GroupObserver
  /** Of each other group, asked for when its copy is opened. */
  readonly groupObserver?: (group: GroupId) => GroupObserver
  /** How callers are told apart and bounded; what is allowed to whom is in the store. */
  readonly access?: NodeAccessOptions
  /** For so long the member that should lead a group must have been well before the group is handed to it (default 5000). */
  readonly leaderStableMs?: number
  /** How often this node compares the copies of the groups that it leads (default 0: only when asked). See `ReplicaChecker`. */
  readonly replicaCheckMs?: number
}

export interface StoreNodeOptions extends Partial<WatchHubBounds> {
  /** See `HistoryBounds`. */
  readonly keepMs?: number
  readonly bounds?: Partial<StoreBounds>
  /** See `StoreHostOptions`. Nodes may differ in it. */
  readonly cacheBytes?: number
}

/** A new node that founds the cluster knows the voters; one that joins waits to be told. */
export function firstConfiguration({ members, join, id, protocol }: ClusterNodeOptions): GroupBeginning {
  if (join !== undefined) return { voters: [], ...namedProtocol(protocol) }
  if (members.length === 0) {
    const problem = `the folder of node ${id} is new: name the founding members (--members), or join a cluster with the token of \`althing member add\``
    throw refusal('invalid-argument', problem)
  }
  return {
    voters: members.map((member) => member.id),
    addresses: Object.fromEntries(members.map((member) => [member.id, member.address])),
    ...namedProtocol(protocol),
  }
}

/** What the machine of a group is given. A named group whose protocol has no leases reads without them. */
export function machineOptionsOf(
  { id, raft }: ClusterNodeOptions,
  { protocol }: GroupBeginning,
  keyring: Keyring | undefined,
): MachineOptions {
  const hasLeases = !isConsensusProtocol(protocol) || protocolCapabilities[protocol].leaseReads
  return { ...raft, id, ...(!hasLeases && { leaseDriftMax: 0 }), ...(keyring && { keyring }) }
}

export function storeOptionsOf({ world, keepRevisions, store }: ClusterNodeOptions): StoreHostOptions {
  return { world, keepRevisions, ...store }
}

export function addressOf({ id, members, listen }: ClusterNodeOptions, initial: Configuration): string {
  const address = members.find((member) => member.id === id)?.address ?? initial.addresses?.[id] ?? listen
  if (address === undefined) throw invalidArgument('listen', listen, 'the address that this node listens on')
  return address
}

export function validateOptions({ id, members, clusterId, lingerMs }: ClusterNodeOptions): void {
  checkedLingerMs('lingerMs', lingerMs)
  if (clusterId === '') throw invalidArgument('clusterId', clusterId, 'a name that all members share')
  const ids = members.map((member) => member.id)
  if (!ids.every((each) => Number.isSafeInteger(each) && each > 0))
    throw invalidArgument('members', ids, 'whole numbers > 0')
  if (new Set(ids).size !== ids.length)
    throw invalidArgument('members', ids, 'a list without duplicate member ids')
  if (ids.length > 0 && !ids.includes(id))
    throw invalidArgument('id', id, `one of the members: ${ids.join(', ')}`)
}
