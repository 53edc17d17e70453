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

/** What a node was told at its start. */
export interface ProtocolRequest {
  readonly id: NodeId
  readonly protocol?: ConsensusProtocol | undefined
  readonly keys?: MemberKeys | undefined
  readonly raft?: { readonly leaseDriftMax?: number }
}

/** What an operator can do without each capability. */
const insteadOf = {
  reconfiguration: 'Its members are fixed. To change them, restore a backup as a new cluster',
  learners: 'Every member votes',
  leaseReads: 'Start the node without --lease-reads',
  transfer: 'Stop the node with SIGTERM, and the next member takes over',
} as const satisfies Partial<Record<keyof ProtocolCapabilities, string>>

/** Throws `missing-guarantee` unless the protocol has the capability. `action` completes "cannot …". */
export function requireCapability(
  protocol: ConsensusProtocol,
  capability: keyof typeof insteadOf,
  action: string,
): void {
  if (protocolCapabilities[protocol][capability]) return
  const problem = `cannot ${action}: the protocol ${protocol} lacks the capability '${capability}'. ${insteadOf[capability]}`
  throw refusal('missing-guarantee', problem, { protocol, capability })
}

/** Throws `invalid-argument`. */
export function checkProtocol(field: string, name: unknown): ConsensusProtocol | undefined {
  if (name === undefined || isConsensusProtocol(name)) return name
  throw invalidArgument(field, name, `one of ${consensusProtocols.join(', ')}`)
}

/** Raft has no name on disks, in tokens and in greetings. */
export function namedProtocol<Name extends string>(
  protocol: Name | undefined,
): { readonly protocol?: Exclude<Name, 'raft'> } {
  return protocol === undefined || protocol === 'raft' ? {} : { protocol: protocol as Exclude<Name, 'raft'> }
}

/** A protocol that guards against liars is of no use with fewer members than it needs to survive one. */
export function minMembers(protocol: ConsensusProtocol): number {
  return protocolCapabilities[protocol].toleratesLiars ? 4 : 1
}

/** Throws `invalid-argument`. */
export function checkMemberCount(field: string, protocol: ConsensusProtocol, count: number): void {
  const least = minMembers(protocol)
  if (count < least)
    throw invalidArgument(
      field,
      count,
      `at least ${least}: ${protocol} needs 3f + 1 members to survive f faults`,
    )
}

/** How many of so many voters must answer. */
export function quorumOf(protocol: ConsensusProtocol, voters: number): number {
  return voters - faultsTolerated(protocol, voters)
}

export function liarsTolerated(protocol: ConsensusProtocol, voters: number): number {
  return protocolCapabilities[protocol].toleratesLiars ? faultsTolerated(protocol, voters) : 0
}

/** Its members can be exchanged one by one, and its leader can be chosen: the cluster does both to named groups. */
export function canMove(protocol: ConsensusProtocol): boolean {
  const { reconfiguration, learners, transfer } = protocolCapabilities[protocol]
  return reconfiguration && learners && transfer
}

/**
 * The protocol of a node whose group 1 has, or is to get, this beginning. Throws `conflict` if the node was told another one, and `invalid-argument` or
 * `missing-guarantee` if its options do not fit the protocol.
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

/** Throws `conflict`. `wanted` absent: any. */
export function assertSameProtocol(
  folder: string,
  kept: ConsensusProtocol,
  wanted: ConsensusProtocol | undefined,
): void {
  if (wanted === undefined || wanted === kept) return
  const advice = `Leave --protocol out. To switch, take a backup and run: althing restore FILE --protocol ${wanted}`
  throw refusal('conflict', `${folder} holds a cluster on ${kept}, not on ${wanted}. ${advice}`)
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
