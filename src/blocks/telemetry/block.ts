import type { Block } from '../declaration.ts'
import type { LateCommand, ServerModule } from '../late-parts.ts'

export const telemetry = {
  data: {},
  operations: {
    traces: () => import('./server/traces/trace-operations.ts'),
    figures: () => import('./server/counters/counter-operations.ts'),
    logs: () => import('./server/logs/log-operations.ts'),
  },
  background: { telemetry: (): ServerModule => import('./server/telemetry-plugin.ts') },
  http: { telemetry: (): ServerModule => import('./server/otlp-routes.ts') },
  commands: {
    traces: {
      heading: 'Monitor and troubleshoot:',
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).commands.traces,
    },
    trace: {
      heading: 'Monitor and troubleshoot:',
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).commands.trace,
    },
    latency: {
      heading: 'Monitor and troubleshoot:',
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).commands.latency,
    },
    'service-map': {
      heading: 'Monitor and troubleshoot:',
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).commands.serviceMap,
    },
    logs: {
      heading: 'Monitor and troubleshoot:',
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).commands.logs,
    },
    figures: {
      heading: 'Monitor and troubleshoot:',
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).commands.figures,
    },
  },
} satisfies Block
