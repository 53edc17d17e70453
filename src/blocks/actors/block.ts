import type { Block } from '../declaration.ts'
import type { ServerModule } from '../late-parts.ts'
import { actorInventory } from './actor-inventory.ts'
import { actorRequirements, ActorService } from './actor-service.ts'

export const actors = {
  services: {
    /** Virtual actors: durable objects that you call by id, each active in one process at a time. */
    actors: {
      needs: () => actorRequirements,
      create: (parts) => new ActorService(parts),
    },
  },
  permissions: {
    actors: { write: ['actors/NAME/', '/actors/NAME/'] },
    'actor-routing': { read: ['actors/NAME/kind', 'actors/NAME/live/owners/'] },
  },
  data: { actors: () => actorInventory },
  reserve: {
    actors: { start: ['actors/*/(receipts|results)/'], upkeep: ['actors/*/(parts|live/|figures/|gates/)'] },
  },
  operations: { actors: () => import('./actor-operations.ts') },
  workloads: { actors: () => import('./sim/actors.ts') },
  metrics: { actors: (): ServerModule => import('./server/actor-metrics.ts') },
} satisfies Block
