import type { MemberKeys } from '../../cluster/node/cluster-protocol.ts'
import { type ConsensusProtocol, protocolCapabilities } from '../../protocols/consensus.ts'
import { publicKeyOf, secretBytes } from '../../protocols/member-keys.ts'
import type { NodeId } from '../../protocols/raft/types.ts'

/** Real key pairs from fixed secrets, for the members 1 to `count`. Empty if the protocol uses none. */
export function simulatedKeys(protocol: ConsensusProtocol, count: number): ReadonlyMap<NodeId, MemberKeys> {
  if (!protocolCapabilities[protocol].toleratesLiars) return new Map()
  const secrets = Array.from({ length: count }, (_, i) => new Uint8Array(secretBytes).fill(i + 1))
  const publicKeys = Object.fromEntries(secrets.map((secret, i) => [i + 1, publicKeyOf(secret)]))
  return new Map(secrets.map((secret, i) => [i + 1, { secret, publicKeys }]))
}
