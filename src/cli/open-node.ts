import { withDefaults } from '../core/base/with-defaults.ts'
import type { World } from '../core/contracts/world.ts'
import { NodeClient, type NodeClientOptions } from '../cluster/client/node-client.ts'
import { credentialsOf } from '../engines/open/client-security.ts'

/** Connects to one node, with the credentials from the environment. */
export function openNode(
  world: World,
  address: string,
  options: NodeClientOptions = {},
): Promise<NodeClient> {
  return NodeClient.open(world, address, withDefaults({ credentials: credentialsOf({}) }, options))
}

/** Connects to one node, runs `work`, and disconnects. */
export async function withNode<T>(
  world: World,
  address: string,
  work: (node: NodeClient) => Promise<T>,
  options?: NodeClientOptions,
): Promise<T> {
  const node = await openNode(world, address, options)
  return await work(node).finally(() => node.close())
}
