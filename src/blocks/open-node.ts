import { checkLocation } from '../core/contracts/location.ts'
import { declared } from './declared.ts'
import { ownGroup } from '../cluster/groups/group-host.ts'
import {
  type ClusterNodeOptions,
  firstConfiguration,
  validateOptions,
} from '../cluster/node/cluster-node-options.ts'
import { ClusterNode } from '../cluster/node/cluster-node.ts'
import { checkProtocol, clusterProtocolOf } from '../cluster/node/cluster-protocol.ts'
import { openNodeFolder } from '../cluster/node/node-folder.ts'
import { withReserve } from '../cluster/store/store-admission.ts'
import { declaredAdapters } from './declared-adapters.ts'

/**
 * Starts a cluster node, which stores its replicas on disk and listens for peers and clients.
 * @throws `not-member` if it was removed, `unavailable` if its address is in use, `corrupt`, `conflict`,
 * `disk-failed`, `invalid-argument` or `missing-guarantee`.
 */
export async function openClusterNode(options: ClusterNodeOptions): Promise<ClusterNode> {
  validateOptions(options)
  checkLocation(options)
  checkProtocol('protocol', options.protocol)
  const { world, id, clusterId, directory = `node-${id}`, files } = options
  const folder = await openNodeFolder({ world, directory, clusterId, nodeId: id, files })
  const { storage } = folder
  try {
    const storedGroup = storage.groups.get(ownGroup)
    const initialConfiguration = storedGroup?.restored.initialConfiguration ?? firstConfiguration(options)
    const protocol = clusterProtocolOf(options, initialConfiguration)
    const group = storedGroup ?? (await storage.createGroup(ownGroup, initialConfiguration))
    const store = withReserve(options.store ?? {}, declaredAdapters())
    const node = new ClusterNode({ ...options, directory, store }, folder, initialConfiguration, protocol, [
      ...Object.values(declared('node')),
      ...Object.values(declared('nodeCalls')),
    ])
    await node.start(group)
    return node
  } catch (error) {
    await storage.close()
    throw error
  }
}
