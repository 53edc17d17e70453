import type { Block } from '../declaration.ts'
import { treeInventory } from './tree-inventory.ts'
import { Tree, treeRequirements } from './tree.ts'

export const tree = {
  services: {
    tree: { needs: () => treeRequirements, create: (parts) => new Tree(parts) },
  },
  permissions: { tree: { write: ['tree/'] } },
  data: { tree: () => treeInventory },
  reserve: { tree: { upkeep: ['tree/children/'] } },
  workloads: { tree: () => import('./sim/tree.ts') },
} satisfies Block
