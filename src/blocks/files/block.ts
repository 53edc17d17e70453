import type { Block } from '../declaration.ts'
import { fileInventory } from './file-inventory.ts'
import { fileRequirements, FileService } from './file-service.ts'

export const files = {
  services: {
    /** Directories and files of any size. Their bytes are kept in blobs. */
    files: {
      needs: () => fileRequirements,
      create: (parts) => new FileService(parts),
    },
  },
  data: { files: () => fileInventory },
  operations: { files: () => import('./file-operations.ts') },
  workloads: { files: () => import('./sim/files.ts') },
} satisfies Block
