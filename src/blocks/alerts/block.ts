import type { Block } from '../declaration.ts'
import type { ServerModule } from '../late-parts.ts'
import type { BlockData } from '../../core/contracts/block-data.ts'

/** Declares the alerts block, which evaluates rules on the nodes' metrics and notifies a webhook. */
export const alerts = {
  data: {
    alerts: (): BlockData => ({
      keys: [
        { prefix: '/althing/alerts/', lifetime: 'durable' },
        { prefix: '/althing/alerts/evaluator', lifetime: 'process' },
      ],
    }),
  },
  reserve: { alerts: { upkeep: ['alerts/'] } },
  operations: { alerts: () => import('./server/alert-operations.ts') },
  http: { alerts: (): ServerModule => import('./server/alerts-plugin.ts') },
  commandGroups: { alerts: { heading: 'Monitor and troubleshoot:' } },
} satisfies Block
