import type { World } from '../../../core/contracts/world.ts'
import type { NodeClient } from '../../../cluster/client/node-client.ts'
import { openNode } from '../../../cli/open-node.ts'

const timeoutMs = 30_000

/** Connects to these members, for operator calls. Rejects if any connection fails. */
export async function openNodes(
  world: World,
  members: readonly { readonly id: number; readonly address: string }[],
): Promise<{ readonly nodes: ReadonlyMap<number, NodeClient>; close(): void }> {
  const nodes = new Map<number, NodeClient>()
  const close = (): void => {
    for (const node of nodes.values()) node.close()
  }
  try {
    for (const { id, address } of members) nodes.set(id, await openNode(world, address, { timeoutMs }))
  } catch (error) {
    close()
    throw error
  }
  return { nodes, close }
}
