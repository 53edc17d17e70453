import type { Block } from '../declaration.ts'
import type { ServerModule } from '../late-parts.ts'
import { sessionInventory } from './session-inventory.ts'
import { sessionRequirements, SessionService } from './session-service.ts'

/** Declares the sessions block: its service, permissions, stored data, operations and metrics. */
export const sessions = {
  services: {
    /** WebSocket sessions that survive reconnects and move between workers. */
    sessions: {
      needs: () => sessionRequirements,
      create: (parts) => new SessionService(parts),
    },
  },
  permissions: { sessions: { write: ['sessions/'] } },
  data: { sessions: () => sessionInventory },
  reserve: { sessions: { start: ['sessions/ended/'] } },
  operations: { sessions: () => import('./session-operations.ts') },
  workloads: { sessions: () => import('./sim/sessions.ts') },
  metrics: { sessions: (): ServerModule => import('./server/session-metrics.ts') },
} satisfies Block
