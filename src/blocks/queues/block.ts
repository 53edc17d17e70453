import type { Block, ServerModule } from '../declaration.ts'
import { queueInventory } from './queue-inventory.ts'
import { queueRequirements, QueueService } from './queue-service.ts'

export const queues = {
  services: {
    queues: {
      needs: () => queueRequirements,
      create: (parts) => new QueueService(parts),
    },
  },
  data: { queues: () => queueInventory },
  operations: { queues: () => import('./queue-operations.ts') },
  workloads: { queue: () => import('./sim/queue.ts') },
  metrics: { queues: (): ServerModule => import('./server/queue-metrics.ts') },
} satisfies Block
