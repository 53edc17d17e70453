import type { Block, ServerModule } from '../declaration.ts'
import { gatewayInventory } from './gateway-inventory.ts'

export const gateway = {
  data: { gateway: () => gatewayInventory },
  operations: { gateway: () => import('./server/gateway-operations.ts') },
  http: { gateway: (): ServerModule => import('./server/gateway-plugin.ts') },
} satisfies Block
