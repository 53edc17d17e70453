import type { ClusterNode } from '../node/cluster-node.ts'
import { requireCapability } from '../node/cluster-protocol.ts'
import { fieldsOf, optionalWhole } from './call-fields.ts'
import type { OperatorCalls, Plain } from './operator-calls.ts'

/** The parts of a node that these operations need. */
type DrainedNode = Pick<ClusterNode, 'protocol' | 'drain' | 'undrain' | 'groupStatuses'>

const drainMsDefault = 10_000

/**
 * Registers the admin operations that concern only the node that is asked.
 *
 *     node.drain   { withinMs } -> { leading }: groups still to hand over; at 0 it can be stopped
 *     node.undrain
 *     node.groups  -> a `GroupStatus` for each of its replicas
 */
export function registerNodeCalls(operators: OperatorCalls, node: DrainedNode): void {
  operators.register({
    'node.drain': async (argument) => {
      const withinMs = optionalWhole(fieldsOf(argument, ['withinMs']), 'withinMs') ?? drainMsDefault
      requireCapability(node.protocol, 'transfer', 'drain a node')
      return { leading: await node.drain(withinMs) }
    },
    'node.undrain': async () => {
      node.undrain()
      return null
    },
    'node.groups': async () => node.groupStatuses() as unknown as Plain,
  })
}
