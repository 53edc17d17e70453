import type { Block } from '../declaration.ts'
import type { LateCommand, ServerModule } from '../late-parts.ts'
import { semaphoreInventory } from './semaphore-inventory.ts'
import { semaphoreRequirements, SemaphoreService } from './semaphore.ts'

export const semaphores = {
  services: {
    /** Distributed semaphores, which limit concurrency across processes. */
    semaphores: { needs: () => semaphoreRequirements, create: (parts) => new SemaphoreService(parts) },
  },
  permissions: { semaphores: { write: ['semaphores/NAME/', 'audit/semaphores/NAME/'] } },
  data: { semaphores: () => semaphoreInventory },
  reserve: { semaphores: { upkeep: ['semaphores/', 'audit/semaphores/'] } },
  operations: { semaphores: () => import('./semaphore-operations.ts') },
  workloads: { semaphore: () => import('./sim/semaphore.ts') },
  http: { semaphores: (): ServerModule => import('./server/live-semaphores.ts') },
  commands: {
    semaphores: {
      load: async (): LateCommand => (await import('./cli/semaphores-command.ts')).registerSemaphoresCommand,
    },
  },
} satisfies Block
