import type { Block } from '../declaration.ts'
import { busInventory } from './bus-inventory.ts'
import { busRequirements, BusService } from './bus.ts'

export const bus = {
  services: {
    /** Publish/subscribe and request/reply messaging. */
    bus: {
      needs: () => busRequirements,
      create: (parts) => new BusService(parts),
    },
  },
  permissions: { bus: { write: ['bus/'] } },
  data: { bus: () => busInventory },
  operations: { bus: () => import('./bus-operations.ts') },
  workloads: { bus: () => import('./sim/bus.ts') },
} satisfies Block
