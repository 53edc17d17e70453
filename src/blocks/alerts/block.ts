import type { Block, ServerModule } from '../declaration.ts'

export const alerts = {
  data: {},
  operations: { alerts: () => import('./server/alert-operations.ts') },
  http: { alerts: (): ServerModule => import('./server/alerts-plugin.ts') },
  commandGroups: { alerts: { heading: 'See what happens:' } },
} satisfies Block
