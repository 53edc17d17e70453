import type { Block } from '../declaration.ts'
import type { LateCommand } from '../late-parts.ts'
import { idInventory } from './id-inventory.ts'
import { idRequirements, IdService } from './id-service.ts'

export const ids = {
  services: {
    /** Snowflake and segment ids; needs `durable`. */
    ids: {
      needs: () => idRequirements,
      create: (parts) => new IdService({ ...parts, label: parts.program }),
    },
  },
  permissions: { ids: { write: ['ids/'] } },
  data: { ids: () => idInventory },
  reserve: { ids: { start: ['ids/'] } },
  workloads: { ids: () => import('./sim/ids.ts') },
  commands: {
    id: { load: async (): LateCommand => (await import('./cli/id-command.ts')).registerIdCommand },
  },
} satisfies Block
