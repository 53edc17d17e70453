import type { BlockData } from '../../core/contracts/block-data.ts'
import type { Block } from '../declaration.ts'
import { moveTree } from './move-tree.ts'
import { nodeKinds } from './tree-node.ts'
import { Tree, treeRequirements } from './tree.ts'

export const tree = {
  services: {
    tree: { needs: () => treeRequirements, create: (parts) => new Tree(parts) },
  },
  permissions: { tree: { write: ['tree/'] } },
  data: {
    tree: (): BlockData => ({
      keys: [
        { prefix: '/althing/tree/', lifetime: 'expiring' },
        {
          prefix: '/althing/tree/nodes/',
          isRenewable: true,
          lifetime: ({ value }) => (nodeKinds[value[0] ?? 0] === 'ephemeral' ? 'process' : 'expiring'),
        },
      ],
      rewrites: moveTree,
    }),
  },
  reserve: { tree: { upkeep: ['tree/children/'] } },
  workloads: { tree: async () => (await import('./sim/tree.ts')).TreeWorkload },
} satisfies Block
