import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import {
  type ConsensusProtocol,
  consensusProtocols,
  faultsTolerated,
  isConsensusProtocol,
  type ProtocolCapabilities,
  protocolCapabilities,
} from '../../protocols/consensus.ts'
import type { Keyring } from '../../protocols/keyring.ts'
import { createKeyring } from '../../protocols/member-keys.ts'
import { maxProposerId } from '../../protocols/paxos/ballot.ts'
import type { NodeId } from '../../protocols/raft/types.ts'
import type { GroupBeginning } from '../storage/group-beginning.ts'

/** The keys with which pbft members authenticate their messages. */
export interface MemberKeys {
  /** This member's secret key: 32 random bytes. */
  readonly secret: Uint8Array
  /** The public keys of all members, including this one, by member id. */
  readonly publicKeys: Readonly<Record<NodeId, string>>
}

/** The default store's consensus protocol, with this node's keys for it. */
export interface ClusterProtocol {
  readonly name: ConsensusProtocol
  /** The keys that authenticate messages. Present only for pbft, like `publicKeys`. */
  readonly keyring?: Keyring
  readonly publicKeys?: MemberKeys['publicKeys']
}

/** The protocol options that a node was started with. */
export interface ProtocolRequest {
  readonly id: NodeId
  readonly protocol?: ConsensusProtocol | undefined
  readonly keys?: MemberKeys | undefined
  readonly raft?: { readonly leaseDriftMax?: number }
}

/** The advice for an operator whose protocol lacks a capability. */
const adviceWithout = {
  reconfiguration: 'Its members are fixed. To change them, restore a backup as a new cluster',
  learners: 'Every member votes',
  leaseReads: 'Start the node without --lease-reads',
  transfer: 'Stop the node with SIGTERM, and the next member takes over',
} as const satisfies Partial<Record<keyof ProtocolCapabilities, string>>

/** Throws `missing-guarantee` unless the protocol has the capability. `action` completes "cannot …". */
export function requireCapability(
  protocol: ConsensusProtocol,
  capability: keyof typeof adviceWithout,
  action: string,
): void {
  if (protocolCapabilities[protocol][capability]) return
  const problem = `cannot ${action}: the protocol ${protocol} lacks the capability '${capability}'. ${adviceWithout[capability]}`
  throw refusal('missing-guarantee', problem, { protocol, capability })
}

/** Validates a protocol's name. Throws `invalid-argument`. */
export function checkProtocol(field: string, name: unknown): ConsensusProtocol | undefined {
  if (name === undefined || isConsensusProtocol(name)) return name
  throw invalidArgument(field, name, `one of ${consensusProtocols.join(', ')}`)
}

/** The `protocol` field for disks, join tokens and handshakes. It is omitted for Raft. */
export function namedProtocol<Name extends string>(
  protocol: Name | undefined,
): { readonly protocol?: Exclude<Name, 'raft'> } {
  return protocol === undefined || protocol === 'raft' ? {} : { protocol: protocol as Exclude<Name, 'raft'> }
}

/** A Byzantine protocol is useless with fewer than the four members that it needs to survive one fault. */
export function minMembers(protocol: ConsensusProtocol): number {
  return protocolCapabilities[protocol].toleratesLiars ? 4 : 1
}

/** Throws `invalid-argument` if the protocol needs more members. */
export function checkMemberCount(field: string, protocol: ConsensusProtocol, count: number): void {
  const minimum = minMembers(protocol)
  if (count < minimum)
    throw invalidArgument(
      field,
      count,
      `at least ${minimum}: ${protocol} needs 3f + 1 members to survive f faults`,
    )
}

/** How many of this many voters must respond. */
export function quorumOf(protocol: ConsensusProtocol, voters: number): number {
  return voters - faultsTolerated(protocol, voters)
}

export function liarsTolerated(protocol: ConsensusProtocol, voters: number): number {
  return protocolCapabilities[protocol].toleratesLiars ? faultsTolerated(protocol, voters) : 0
}

/** Whether the protocol can change its members and choose its leader, as a named group must. */
export function canMove(protocol: ConsensusProtocol): boolean {
  const { reconfiguration, learners, transfer } = protocolCapabilities[protocol]
  return reconfiguration && learners && transfer
}

/**
 * Resolves a node's protocol from the default store's first configuration. Throws `conflict` if the node was started
 * with another, and `invalid-argument` or `missing-guarantee` if its options do not fit the protocol.
 */
export function clusterProtocolOf(requested: ProtocolRequest, beginning: GroupBeginning): ClusterProtocol {
  const { protocol: name = 'raft', voters } = beginning
  if (!isConsensusProtocol(name))
    throw refusal('incompatible-peer', `the folder holds a cluster on ${name}, which this release cannot run`)
  assertSameProtocol(`the folder of node ${requested.id}`, name, requested.protocol)
  if ((requested.raft?.leaseDriftMax ?? 0) > 0) requireCapability(name, 'leaseReads', 'read under a lease')
  if (name === 'paxos' && voters.some((id) => id > maxProposerId))
    throw invalidArgument(
      'members',
      voters,
      `ids up to ${maxProposerId}: Paxos encodes the member id in its ballot numbers`,
    )
  if (voters.length > 0) checkMemberCount('the number of members', name, voters.length)
  else requireCapability(name, 'reconfiguration', 'join the cluster')
  if (protocolCapabilities[name].toleratesLiars) return withKeys(name, requested, voters)
  if (requested.keys === undefined) return { name }
  throw refusal('invalid-argument', `member keys are given, but the protocol ${name} does not use them`)
}

/** Throws `conflict` if a protocol is wanted, and differs from the one that the folder has. */
export function assertSameProtocol(
  folder: string,
  stored: ConsensusProtocol,
  wanted: ConsensusProtocol | undefined,
): void {
  if (wanted === undefined || wanted === stored) return
  const advice = `Leave --protocol out. To switch, take a backup and run: althing restore FILE --protocol ${wanted}`
  throw refusal('conflict', `${folder} holds a cluster on ${stored}, not on ${wanted}. ${advice}`)
}

function withKeys(
  name: ConsensusProtocol,
  { id, keys }: ProtocolRequest,
  voters: readonly NodeId[],
): ClusterProtocol {
  if (keys === undefined) {
    const advice = 'Make one for each node with `althing member keygen FILE`'
    const problem = `${name} needs this node's secret (--member-secret) and all public keys (--member-keys). ${advice}`
    throw refusal('invalid-argument', problem)
  }
  const { secret, publicKeys } = keys
  const owners = Object.keys(publicKeys).map(Number)
  if (owners.length !== voters.length || !voters.every((voter) => owners.includes(voter))) {
    const problem = `public keys are given for members ${owners.join(', ') || 'none'}, but the members are ${voters.join(', ')}`
    throw refusal('invalid-argument', problem)
  }
  return { name, keyring: createKeyring(id, secret, publicKeys), publicKeys }
}
