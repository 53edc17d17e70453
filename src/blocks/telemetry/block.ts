import type { Block } from '../declaration.ts'

export const telemetry = {
  data: {},
  operations: {
    traces: () => import('./server/traces/trace-operations.ts'),
    figures: () => import('./server/figures/figure-operations.ts'),
    logs: () => import('./server/logs/log-operations.ts'),
  },
} satisfies Block
