import type { Block, ServerModule } from '../declaration.ts'
import { discoveryInventory } from './discovery-inventory.ts'
import { Discovery, discoveryRequirements } from './discovery.ts'

export const discovery = {
  services: {
    discovery: {
      needs: () => discoveryRequirements,
      create: (parts) => new Discovery(parts),
    },
  },
  data: { discovery: () => discoveryInventory },
  operations: { service: () => import('./service-operations.ts') },
  workloads: { discovery: () => import('./sim/discovery.ts') },
  background: { discovery: (): ServerModule => import('./server/node-services.ts') },
  http: { discovery: (): ServerModule => import('./server/discovery-plugin.ts') },
} satisfies Block
