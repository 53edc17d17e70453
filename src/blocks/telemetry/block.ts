import type { Block, ServerModule } from '../declaration.ts'

export const telemetry = {
  data: {},
  operations: {
    traces: () => import('./server/traces/trace-operations.ts'),
    figures: () => import('./server/figures/figure-operations.ts'),
    logs: () => import('./server/logs/log-operations.ts'),
  },
  background: { telemetry: (): ServerModule => import('./server/telemetry-plugin.ts') },
  http: { telemetry: (): ServerModule => import('./server/otlp-routes.ts') },
} satisfies Block
