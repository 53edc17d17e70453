import type { Block } from '../declaration.ts'
import type { LateCommand, ServerModule } from '../late-parts.ts'
import { gatewayInventory } from './gateway-inventory.ts'

export const gateway = {
  permissions: { gateway: { write: ['gateways/', 'services/gateway/'], read: ['services/'] } },
  data: { gateway: () => gatewayInventory },
  operations: { gateway: () => import('./server/gateway-operations.ts') },
  http: { gateway: (): ServerModule => import('./server/gateway-plugin.ts') },
  commands: {
    gateway: {
      heading: 'Start:',
      load: async (): LateCommand => (await import('./cli/gateway-command.ts')).registerGatewayCommand,
    },
    sidecar: {
      heading: 'Start:',
      load: async (): LateCommand => (await import('./cli/sidecar-command.ts')).registerSidecarCommand,
    },
  },
  machines: { gateways: () => import('./sim/simulate-gateways.ts') },
} satisfies Block
