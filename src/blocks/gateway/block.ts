import type { Block } from '../declaration.ts'
import { gatewayInventory } from './gateway-inventory.ts'

export const gateway = {
  data: { gateway: () => gatewayInventory },
  operations: { gateway: () => import('./server/gateway-operations.ts') },
} satisfies Block
