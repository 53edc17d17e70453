import type { Block } from '../declaration.ts'
import type { ServerModule } from '../late-parts.ts'

export const alerts = {
  data: {},
  operations: { alerts: () => import('./server/alert-operations.ts') },
  http: { alerts: (): ServerModule => import('./server/alerts-plugin.ts') },
  commandGroups: { alerts: { heading: 'See what happens:' } },
} satisfies Block
