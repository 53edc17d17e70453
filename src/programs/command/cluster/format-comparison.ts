import type { JudgedReplica, ReplicaComparison } from '../../../cluster/replicas/compare-replicas.ts'
import { type ConsensusProtocol, protocolCapabilities } from '../../../protocols/consensus.ts'
import { textLines } from '../../../core/base/text-lines.ts'

/** Formats a result of `althing check replicas`: one line for the group, and one for each replica. */
export function formatComparison(comparison: ReplicaComparison, protocol: ConsensusProtocol): string {
  const { group, name, index, agreed, replicas } = comparison
  const state =
    agreed === undefined
      ? 'no majority of the replicas agrees'
      : `revision ${agreed.revision}, hash ${agreed.hash}`
  const lines = replicas.map((replica) => `  ${lineOf(replica, protocol)}`)
  return textLines([`group ${group} (${name}) at entry ${index}: ${state}`, ...lines])
}

function lineOf({ node, verdict, hash, problem }: JudgedReplica, protocol: ConsensusProtocol): string {
  const remedy = protocolCapabilities[protocol].reconfiguration
    ? `replace it: althing member replace ${node}`
    : `restore a backup as a new cluster: the members of ${protocol} are fixed`
  switch (verdict) {
    case 'same':
      return `node ${node}: matches`
    case 'differs':
      return `node ${node}: DIFFERS (revision ${hash?.revision}, hash ${hash?.hash}): stop it, then ${remedy}`
    case 'damaged':
      return `node ${node}: DAMAGED (its data has hash ${hash?.recomputed}): restart it; if it happens again, test the memory of its machine`
    case 'unknown':
      return problem === undefined ? `node ${node}: hash ${hash?.hash}` : `node ${node}: unknown: ${problem}`
  }
}
