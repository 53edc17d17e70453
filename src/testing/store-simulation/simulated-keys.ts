import type { MemberKeys } from '../../cluster/node/cluster-protocol.ts'
import { type ConsensusProtocol, protocolCapabilities } from '../../protocols/consensus.ts'
import { publicKeyOf, secretBytes } from '../../protocols/member-keys.ts'
import type { NodeId } from '../../protocols/raft/types.ts'

/** Real keys from secrets that everybody knows, for each of the members 1 to `count`. Empty where the protocol uses none. */
export function simulatedKeys(protocol: ConsensusProtocol, count: number): ReadonlyMap<NodeId, MemberKeys> {
  if (!protocolCapabilities[protocol].toleratesLiars) return new Map()
  const secrets = Array.from({ length: count }, (_, i) => new Uint8Array(secretBytes).fill(i + 1))
  const publicKeys = Object.fromEntries(secrets.map((secret, i) => [i + 1, publicKeyOf(secret)]))
  return new Map(secrets.map((secret, i) => [i + 1, { secret, publicKeys }]))
}
