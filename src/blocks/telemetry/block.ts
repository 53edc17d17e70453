import type { Block } from '../declaration.ts'
import type { LateCommand, ServerModule } from '../late-parts.ts'

function command(name: 'traces' | 'trace' | 'latency' | 'serviceMap' | 'logs' | 'figures') {
  const load = async (): LateCommand => (await import('./cli/traces-command.ts')).commands[name]
  return { heading: 'Monitor and troubleshoot:', load }
}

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
    traces: command('traces'),
    trace: command('trace'),
    latency: command('latency'),
    'service-map': command('serviceMap'),
    logs: command('logs'),
    figures: command('figures'),
  },
} satisfies Block
