import type { NodeLocation } from '../../core/contracts/location.ts'
import type { LoopDelay } from '../../core/contracts/vitals.ts'
import type { OperationsStatus } from '../operating/operations-status.ts'
import type { ConsensusProtocol, ProtocolCapabilities } from '../../protocols/consensus.ts'
import type { MemberState } from '../../protocols/membership/types.ts'
import type { NodeId, Role } from '../../protocols/raft/types.ts'

/** The state of a node's replica of the default store. */
export interface OwnGroupStatus {
  /** The replica's consensus role, such as leader or follower. */
  readonly role: Role
  /** The current election term. */
  readonly term: number
  /** The member id of the leader, or 0 if it is unknown. */
  readonly leader: NodeId
  /** The index of the last log entry known to be committed. */
  readonly commitIndex: number
  /** The index of the last log entry applied to the state. */
  readonly appliedIndex: number
  /** The index of the last log entry. */
  readonly lastIndex: number
  /** The index of the oldest retained log entry. */
  readonly firstIndex: number
  /** The index of the last log entry synced to disk. */
  readonly persistedIndex: number
  /** The store's revision on this replica. */
  readonly revision: number
  /** The oldest revision that can still be read. */
  readonly compactRevision: number
  /** The number of keys in the store. */
  readonly keys: number
  /** The number of active leases. */
  readonly leases: number
  /** The number of watches that this replica serves. */
  readonly watchers: number
}

/** The status that a node reports, as plain data. */
export interface NodeStatus extends OwnGroupStatus, NodeLocation {
  /** This node's member id, a positive integer. */
  readonly id: NodeId
  /** The id of the node's cluster. */
  readonly clusterId: string
  /** The node's address, as `host:port`. */
  readonly address: string
  /** HTTP address of the same node, when it serves HTTP. */
  readonly httpAddress?: string
  /** The Althing version that the node runs. */
  readonly version: string
  /** The number of open client connections. */
  readonly clients: number
  /** The time since the node started, in milliseconds. */
  readonly uptimeMs: number
  /** The node's clock when it replied, in Unix milliseconds. Use it to detect clock skew. */
  readonly wallMs: number
  /** Health metrics of the process. Absent if they are not measured, as in the simulator. */
  readonly vitals?: NodeVitals
  /** Whether the node knows a leader and has caught up with it. */
  readonly isReady: boolean
  /** Why the node is not ready, or has failed. */
  readonly problem?: string
  /** The cluster's members, as known to this node. */
  readonly members: readonly MemberStatus[]
  /** The number of replicas on this node, and how many are leaders, including the default store. */
  readonly groups: { readonly copies: number; readonly leading: number }
  /** The members that an injected network partition has cut this node off from. */
  readonly blocked: readonly NodeId[]
  /** The etcd and ZooKeeper endpoints that the node advertises, if any. */
  readonly doors?: readonly EndpointStatus[]
  /** Storage, load and backup status. */
  readonly operations?: OperationsStatus
  /** The consensus protocol in use. */
  readonly consensus?: ConsensusStatus
}

/** The third-party APIs that a node can serve. */
export const endpointNames = ['etcd', 'zookeeper'] as const

export type EndpointName = (typeof endpointNames)[number]

/** The address of an etcd or ZooKeeper endpoint. */
export interface EndpointAddress {
  readonly name: EndpointName
  /** `host:port` for clients. */
  readonly address: string
  readonly hasTls: boolean
}

export interface EndpointStatus extends EndpointAddress {
  /** The number of open client connections. */
  readonly clients: number
}

/** The default store's consensus protocol and fault tolerance. */
export interface ConsensusStatus {
  /** The consensus protocol of the default store. */
  readonly protocol: ConsensusProtocol
  /** The number of faulty voters that the cluster tolerates. With pbft, they may be Byzantine. */
  readonly faultsTolerated: number
  readonly capabilities: ProtocolCapabilities
}

/** Health metrics of a node's process. */
export interface NodeVitals {
  /** The event loop delay over the last 10 to 20 seconds. */
  readonly loopDelay: LoopDelay
  /** The median disk sync time over the last one to two minutes. Absent if there were no syncs. */
  readonly diskSyncP50Ms?: number
  /** The 99th percentile of disk sync time over the last one to two minutes. */
  readonly diskSyncP99Ms?: number
  /** The 99th percentile of sync time for small writes, excluding time when the process was not scheduled. */
  readonly diskWaitP99Ms?: number
  /**
   * Latency with brief spikes filtered out: the lowest 99th percentile among recent periods. The periods are
   * the last three minutes for the disk, and the last three 10-second intervals for the event loop.
   */
  readonly sustainedP99Ms?: { readonly disk: number; readonly loop: number }
  /** The JavaScript heap. */
  readonly heap?: { readonly usedBytes: number; readonly limitBytes: number }
  /** The progress of startup recovery. Present only while it advances. */
  readonly recovery?: string
  /** The certificates that this node presents or trusts, with their expiry times in Unix milliseconds. */
  readonly certificates?: readonly { readonly file: string; readonly endsWallMs: number }[]
  /** The certificate files that currently cannot be read or parsed, if any. */
  readonly unreadableCertificates?: readonly { readonly file: string; readonly problem: string }[]
}

/** The status of a member, as seen by the reporting node. */
export interface MemberStatus extends NodeLocation {
  /** The member's id. */
  readonly id: NodeId
  /** The node's address, as `host:port`. */
  readonly address: string
  /** Whether the member votes. False for a learner. */
  readonly isVoter: boolean
  /** Whether the reporting node is connected to this member. */
  readonly isConnected: boolean
  /** The newest peer protocol version that the member supports. Absent until it has connected. */
  readonly protocol?: number
  /** How long a learner awaiting promotion has been catching up, in milliseconds. Known only on the leader. */
  readonly learnerForMs?: number
  /** The highest log index replicated to the member. Reported only by the leader. */
  readonly matchIndex?: number
  /** Whether the leader is probing the member's log, replicating entries, or sending a snapshot. */
  readonly state?: 'probe' | 'replicate' | 'snapshot'
  /** Milliseconds since the member last replied. Reported only by the leader. */
  readonly sinceReplyMs?: number
  /** Whether the member has lost log entries that it had acknowledged. Reported only by the leader. */
  readonly hasLostData?: boolean
  /** The member's health, from the failure detector. Absent if it was not seen yet. */
  readonly seen?: MemberSight
  /** The etcd and ZooKeeper endpoints that the node advertises, if any. */
  readonly doors?: readonly EndpointAddress[]
}

/** A member's health, according to one node's failure detector. It is informational, and does not affect consensus. */
export interface MemberSight {
  readonly state: MemberState
  /** How long the member has been in this state, in milliseconds. */
  readonly forMs: number
  /** A counter that increases when the member refutes a suspicion or announces a change. */
  readonly incarnation: number
  /** Why the member is degraded: `event-loop`, `response-time`, `local-health` or `disk-full`. */
  readonly degraded?: string
  /** The members whose probes a suspect or failed member did not answer. */
  readonly suspectedBy?: readonly NodeId[]
  /** The round-trip time of the last successful ping to the member. */
  readonly roundTripMs?: number
  /** The member's last estimate of its own slowness in answering and receiving pings: 0 is best, 8 is worst. */
  readonly healthScore?: number
}

/** The status of one replica of a group. */
export interface GroupStatus {
  /** The group's id. */
  readonly id: number
  /** The group's name. The default store is named `default`. */
  readonly name: string
  /** The replica's consensus role, such as leader or follower. */
  readonly role: Role
  /** The current election term. */
  readonly term: number
  /** The member id of the leader, or 0 if it is unknown. */
  readonly leader: NodeId
  /** The index of the last log entry known to be committed. */
  readonly commitIndex: number
  /** The index of the last log entry applied to the state. */
  readonly appliedIndex: number
  /** The number of keys. Like the sizes, it is 0 if the group is not a key-value store. */
  readonly keys: number
  /** The store's size in bytes, as counted against its quota. */
  readonly bytes: number
  /** The store's quota, in bytes. */
  readonly quotaBytes: number
  /** The ids of the group's voting members. */
  readonly voters: readonly NodeId[]
  /** The ids of the group's non-voting members. */
  readonly learners: readonly NodeId[]
}
