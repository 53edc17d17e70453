import type { BlockData } from '../../core/contracts/block-data.ts'
import { moveTree } from './move-tree.ts'
import { nodeKinds } from './tree-node.ts'

export const treeInventory: BlockData = {
  keys: [
    { prefix: '/althing/tree/', lifetime: 'expiring' },
    {
      prefix: '/althing/tree/nodes/',
      isRenewable: true,
      lifetime: ({ value }) => (nodeKinds[value[0] ?? 0] === 'ephemeral' ? 'process' : 'expiring'),
    },
  ],
  rewrites: moveTree,
}
