// Builds the parts of a node's status report: its default store, its members and its replicas.
import type { NodeLocation } from '../../core/contracts/location.ts'
import { type ConsensusProtocol, faultsTolerated, protocolCapabilities } from '../../protocols/consensus.ts'
import type { ProgressStatus } from '../../protocols/raft/types.ts'
import type { NodeId, ReplicationStatus } from '../replication/replicated-group.ts'
import { isVoterOf } from '../../protocols/raft/configuration.ts'
import type { GroupId } from '../replication/group-id.ts'
import { peerVersion } from '../transport/message-codec.ts'
import type { Member, PeerTransport } from '../transport/peer-transport.ts'
import { clientKeysStart, systemPrefix } from '../../core/model/system-keys.ts'
import type { GroupCopy } from '../store/group-copy.ts'
import { StoreHost } from '../store/store-host.ts'
import type {
  ConsensusStatus,
  EndpointAddress,
  GroupStatus,
  MemberSight,
  MemberStatus,
  OwnGroupStatus,
} from './node-status.ts'

export function describeStore(host: StoreHost, raft: ReplicationStatus): OwnGroupStatus {
  const { role, term, leader, commitIndex, appliedIndex, firstIndex, lastIndex, persistedIndex } = raft
  const { revision, compactRevision, stats } = host.model
  const log = { role, term, leader, commitIndex, appliedIndex, firstIndex, lastIndex, persistedIndex }
  const store = { revision, compactRevision, keys: clientKeys(host), leases: stats.leases }
  return { ...log, ...store, watchers: host.watches.size }
}

export function describeConsensus(
  protocol: ConsensusProtocol,
  { configuration }: ReplicationStatus,
): ConsensusStatus {
  // A node that waits to be admitted knows no voters.
  const faults = Math.max(0, faultsTolerated(protocol, configuration.voters.length))
  return { protocol, faultsTolerated: faults, capabilities: protocolCapabilities[protocol] }
}

/** Counts the keys that clients can see, without the system keys. */
function clientKeys({ model }: StoreHost): number {
  const system = model.range({ key: systemPrefix, end: clientKeysStart, countOnly: true }).count
  return model.stats.keys - system
}

export interface MembersView {
  readonly self: NodeId
  readonly members: readonly Member[]
  readonly raft: ReplicationStatus
  readonly transport: PeerTransport
  readonly nowMs: number
  /** See `MemberStatus`. */
  learnerForMs(member: NodeId): number | undefined
  sightOf(member: NodeId): MemberSight | undefined
  placeOf(member: NodeId): NodeLocation
  endpointsOf(member: NodeId): readonly EndpointAddress[]
}

export function describeMembers(view: MembersView): MemberStatus[] {
  const { self, raft, transport, nowMs } = view
  return view.members.map(({ id, address }) => {
    const follower = raft.progress.get(id)
    const protocol = id === self ? peerVersion : transport.protocolOf(id)
    const endpoints = view.endpointsOf(id)
    return {
      id,
      address,
      ...view.placeOf(id),
      isVoter: isVoterOf(raft.configuration, id),
      isConnected: id === self || (transport.isConnected(id) && !transport.blocked.has(id)),
      protocol,
      learnerForMs: view.learnerForMs(id),
      ...(follower === undefined ? {} : describeProgress(follower, nowMs)),
      seen: view.sightOf(id),
      ...(endpoints.length > 0 && { doors: endpoints }),
    }
  })
}

function describeProgress(
  { matchIndex, state, lastReplyMs, hasLostData }: ProgressStatus,
  nowMs: number,
): Pick<MemberStatus, 'matchIndex' | 'state' | 'sinceReplyMs' | 'hasLostData'> {
  const sinceReplyMs = Math.max(0, Math.round(nowMs - lastReplyMs))
  return { matchIndex, state, sinceReplyMs, ...(hasLostData ? { hasLostData } : {}) }
}

/** The status of each replica on this node, including the default store's. */
export function describeGroups(
  replicas: ReadonlyMap<GroupId, GroupCopy>,
  nameOf: (id: GroupId) => string,
): GroupStatus[] {
  return [...replicas].map(([id, replica]) => {
    const { group } = replica
    const { role, term, leader, commitIndex, appliedIndex, configuration } = group.status()
    const { voters, learners = [] } = configuration
    const size = replica instanceof StoreHost ? sizeOf(replica) : { keys: 0, bytes: 0, quotaBytes: 0 }
    return { id, name: nameOf(id), role, term, leader, commitIndex, appliedIndex, ...size, voters, learners }
  })
}

function sizeOf(host: StoreHost): Pick<GroupStatus, 'keys' | 'bytes' | 'quotaBytes'> {
  const { bytes, quotaBytes } = host.space
  return { keys: clientKeys(host), bytes, quotaBytes }
}
