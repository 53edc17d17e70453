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
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).registerTracesCommand,
    },
    trace: {
      heading: 'Monitor and troubleshoot:',
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).registerTraceCommand,
    },
    latency: {
      heading: 'Monitor and troubleshoot:',
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).registerLatencyCommand,
    },
    'service-map': {
      heading: 'Monitor and troubleshoot:',
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).registerServiceMapCommand,
    },
    logs: {
      heading: 'Monitor and troubleshoot:',
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).registerLogsCommand,
    },
    figures: {
      heading: 'Monitor and troubleshoot:',
      load: async (): LateCommand => (await import('./cli/traces-command.ts')).registerFiguresCommand,
    },
  },
} satisfies Block
