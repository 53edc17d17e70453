import type { NodeLocation } from '../../core/contracts/location.ts'
import type { EndpointPool } from '../client/endpoint-pool.ts'
import type { Method } from '../client/protocol.ts'
import type { GroupRegistry, GroupOrder } from '../groups/group-registry.ts'
import type { KnownGroups } from '../groups/known-groups.ts'
import type { Membership, MembershipOptions } from '../members/membership.ts'
import type { ClusterDutiesOptions } from './cluster-duties.ts'
import type { ClusterNodeOptions } from './cluster-node-options.ts'
import type { SystemStore } from './system-store.ts'
import type { OperationsStatus, BlobGauges } from '../operating/operations-status.ts'
import type { OperatorCall } from '../operating/operator-calls.ts'
import type { CalledNode } from '../operating/operator-links.ts'
import type { GroupId } from '../replication/group-id.ts'
import type { ReplicatedGroup } from '../replication/replicated-group.ts'
import type { ServedSession } from '../serving/client-session.ts'
import type { OwnedRequest } from '../serving/session-access.ts'
import type { GroupCopy, OpenCopy } from '../store/group-copy.ts'
import type { StoreHost } from '../store/store-host.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { BackupSource } from '../backup/backup-source.ts'

/** Creates a block's plug-in for a node, before any group is opened. */
export type CreateNodePlugin = (node: PluginNode) => NodePlugin

export interface PluginNode {
  readonly options: ClusterNodeOptions
  /** Where the other members reach this node. */
  readonly address: string
  /** Returns this node's replica of the default store, which is opened before all other replication groups. */
  home(): StoreHost
  callsOf(member: NodeId): CalledNode
}

export interface NodePlugin {
  /** The data models that the plug-in hosts, by name. */
  readonly models?: Readonly<Record<string, OpenCopy>>
  /** Called once, after the stored groups are open and before the node serves. */
  start(cluster: ClusterParts): NodeDuty
}

/** The parts of a running node that a plug-in may use. */
export interface ClusterParts extends ClusterDutiesOptions {
  /** This node's replica of the default store (group 1). */
  readonly group: ReplicatedGroup
  readonly copies: ReadonlyMap<GroupId, GroupCopy>
  readonly system: SystemStore
  readonly groups: KnownGroups
  readonly registry: GroupRegistry
  readonly membership: Membership
  placeOf(member: NodeId): NodeLocation
  isConnected(peer: NodeId): boolean
  /** Opens a pool of connections to all nodes, authenticated as this node. */
  openPool(): EndpointPool
}

/** The background tasks and request handlers that a plug-in adds to a running node. */
export interface NodeDuty {
  /** The plug-in's method number in the client protocol. It must never change, because older clients send it. */
  readonly method: Method
  /** Whether requests go through the node's admission queue. If not, the block needs its own flow control. */
  readonly isQueued?: boolean
  /** Handles a request, by replying through the session or by throwing. */
  serve(request: OwnedRequest, session: ServedSession): void
  /** Administrative calls that are forwarded to the leader of the default store, by name. */
  readonly leaderCalls: Readonly<Record<string, OperatorCall>>
  /** The admin operations that each node answers itself, without forwarding them to the leader, by name. */
  readonly ownCalls?: Readonly<Record<string, OperatorCall>>
  /** The leader operations that are safe to retry after a lost reply. */
  readonly repeatable?: readonly string[]
  /** Returns why an admin operation is not allowed on this group and what to do instead, if it is not. */
  objection?(group: string, order: GroupOrder): string | undefined
  readonly gauges?: BlobGauges
  /** Runs the plug-in's periodic work. It is called twice per election timeout. */
  tick?(): void
  /** Whether the member holds data that must move before it is removed. */
  needs?: MembershipOptions['isNeeded']
  status?(): Partial<OperationsStatus> | undefined
  /** Returns the block's backup source. It is required, so that backups miss no data. */
  forBackup(): BackupSource
  /** Ends background work when the node begins to close. */
  stop?(): void
  /** Called after the last client has gone. */
  close?(): Promise<void>
}
