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
import {
  type Configuration,
  type NodeId,
  type RaftOptions,
  raftDefaults,
} from '../../protocols/raft/types.ts'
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
import type { EndpointStatus, NodeVitals } from './node-status.ts'
import type { LinkDelays } from '../serving/link-delays.ts'
import { checkedLingerMs } from '../replication/linger.ts'
import type { GroupObserver } from '../replication/group-shell-options.ts'

const quietHeartbeatMsDefault = 250
/** A Raft follower that is catching up applies each message in one turn of its event loop. */
const raftMessageBytes = 128 * 1024

/** Options for running one node of a cluster. */
export interface ClusterNodeOptions extends NodeLocation {
  /** The clock, network and disk to run on, such as those from `createNodeWorld`. */
  readonly world: World
  /** This node's member id, a positive integer. */
  readonly id: NodeId
  /**
   * The founding members, including this node. Use the same list on every founder. Once the data folder
   * exists, the stored membership takes precedence, and the list may be empty. With `join`, list this node
   * and the members to contact.
   */
  readonly members: readonly Member[]
  /** Joins an existing cluster through `members`, with the secret from a join token (`althing member add`). */
  readonly join?: { readonly secret: string }
  /** The cluster's id, which must be the same on every member. Nodes and clients of other clusters are rejected. */
  readonly clusterId: string
  /**
   * The consensus protocol of the default store. It must be the same on all members, and cannot change for an
   * existing data folder. Default: the folder's protocol, or raft for a new folder.
   */
  readonly protocol?: ConsensusProtocol | undefined
  /** The member keys. Required for pbft, and rejected for other protocols. */
  readonly keys?: MemberKeys | undefined
  /** The `host:port` to listen on. Default: this node's address in `members`. */
  readonly listen?: string
  /** The data folder, relative to the world's disk. Default: `node-ID`. */
  readonly directory?: string
  /** Simulated network latency between regions, for testing. Use the same value on all nodes. */
  readonly delays?: LinkDelays
  /** The software version to report in the node's status. */
  readonly version?: string
  /** The HTTP address to report in the node's status. */
  readonly httpAddress?: string
  /** Returns the process health metrics to report in the node's status. */
  readonly vitals?: () => NodeVitals
  /** Returns this node's etcd and ZooKeeper endpoints, or `undefined` while they are starting. Default: none. */
  readonly doors?: () => readonly EndpointStatus[] | undefined
  /** Consensus settings, such as the election timeout, for every group on this node. */
  readonly raft?: Partial<Omit<RaftOptions, 'id'>>
  /** Settings for the write-ahead log and snapshot files. */
  readonly files?: Omit<DiskStorageOptions, 'identity'>
  /** Takes a snapshot after this many log entries. Default: 100,000, or up to four times that for a large state. */
  readonly snapshotEntries?: number
  /**
   * About how many past revisions to keep for historical reads and resuming watches. 0 removes this limit.
   * Default: 25,000.
   */
  readonly keepRevisions?: number
  /**
   * Takes a snapshot after this many bytes of log entries. Default: 64 MiB, or up to four times that for a
   * large state.
   */
  readonly snapshotBytes?: number
  /** Takes a snapshot once the oldest entry since the last one is this many milliseconds old. Default: 24 hours. */
  readonly snapshotAgeMs?: number
  /** The number of log entries kept before a snapshot, for lagging followers. Default: 10,000. */
  readonly keepEntries?: number
  /**
   * Batches a busy store's writes into one consensus round per this many milliseconds, at most 50. This saves
   * CPU and disk syncs, but adds latency. 0 never waits. Default: a round waits up to 2 ms for concurrent
   * writers, and a lone caller never waits.
   */
  readonly lingerMs?: number
  /** Limits for each store on this node. Use the same values on all nodes, since the leader's apply. */
  readonly store?: StoreNodeOptions
  /** Storage settings for topic partitions. */
  readonly log?: PartitionOptions
  /** Custom data models that groups can replicate, by name. Use the same models on all nodes. */
  readonly models?: Readonly<Record<string, OpenCopy>>
  /** Receives the replication events of the default store. */
  readonly observer?: GroupObserver
  /** Returns the observer for a group other than the default store. Called when its replica opens. */
  readonly groupObserver?: (group: GroupId) => GroupObserver
  /** Settings for password hashing, audit logging and rate limits. Users and roles are kept in the store. */
  readonly access?: NodeAccessOptions
  /**
   * How long a group's preferred leader must be healthy before it gets the leadership, in milliseconds.
   * Default: 5000.
   */
  readonly leaderStableMs?: number
  /**
   * How often this node compares the replicas of the groups that it leads, in milliseconds. Default: 0 (only
   * on request).
   */
  readonly replicaCheckMs?: number
}

/** Limits for each store on this node. Use the same values on all nodes, since the leader's apply. */
export interface StoreNodeOptions extends Partial<WatchHubBounds> {
  /** About how long to keep past revisions, in milliseconds. 0 removes this limit. Default: 1 hour. */
  readonly keepMs?: number
  /** The store's quota, and its limits on leases and request sizes. */
  readonly bounds?: Partial<StoreBounds>
  /**
   * The approximate memory for a store's keys, in bytes. A larger store keeps its keys on disk. Default: 96
   * MiB, or no limit in the simulator.
   */
  readonly cacheBytes?: number
}

/** The default store's first configuration. A founder knows the voters; a joining node waits to be told. */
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

/** The protocol options for a group's replica. Lease reads are turned off for a protocol that lacks them. */
export function machineOptionsOf(
  { id, raft }: ClusterNodeOptions,
  { protocol }: GroupBeginning,
  keyring: Keyring | undefined,
): MachineOptions {
  const hasLeases = !isConsensusProtocol(protocol) || protocolCapabilities[protocol].leaseReads
  const hasDefaultHeartbeat = (raft?.heartbeatMs ?? raftDefaults.heartbeatMs) === raftDefaults.heartbeatMs
  const quietHeartbeatMs =
    raft?.quietHeartbeatMs ?? (hasDefaultHeartbeat ? quietHeartbeatMsDefault : undefined)
  return {
    ...raft,
    id,
    quietHeartbeatMs,
    ...(protocol === undefined && { messageBytesMax: raft?.messageBytesMax ?? raftMessageBytes }),
    ...(!hasLeases && { leaseDriftMax: 0 }),
    ...(keyring && { keyring }),
  }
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
  if (!ids.every((memberId) => Number.isSafeInteger(memberId) && memberId > 0))
    throw invalidArgument('members', ids, 'whole numbers > 0')
  if (new Set(ids).size !== ids.length)
    throw invalidArgument('members', ids, 'a list without duplicate member ids')
  if (ids.length > 0 && !ids.includes(id))
    throw invalidArgument('id', id, `one of the members: ${ids.join(', ')}`)
}
