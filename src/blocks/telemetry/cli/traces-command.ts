// Registers the telemetry commands of the CLI, such as `althing traces`, `althing latency` and `althing logs`.
import type { Command } from 'commander'
import { operations as counterOperations } from '../server/counters/counter-operations.ts'
import { operations as logOperations } from '../server/logs/log-operations.ts'
import { operations } from '../server/traces/trace-operations.ts'
import { formatChanges } from '../server/traces/format-traces.ts'
import { orAtConsole } from './ask-console.ts'
import { registerOperation } from '../../operation-command.ts'

export const commands = {
  traces: (program) => registerOperation(program, 'traces', orAtConsole(operations.list, '/traces')),
  trace: (program) => registerOperation(program, 'trace', orAtConsole(operations.get)),
  latency: registerLatencyCommand,
  serviceMap: (program) => registerOperation(program, 'serviceMap', orAtConsole(operations.serviceMap)),
  logs: (program) => registerOperation(program, 'logs', orAtConsole(logOperations.list, '/logs')),
  figures: (program) =>
    registerOperation(program, 'figures', orAtConsole(counterOperations.list, '/figures')),
} satisfies Record<string, (program: Command) => void>

function registerLatencyCommand(program: Command): void {
  // The text output starts with the changes, while `--json` gives only the list of routes.
  let lead = ''
  const latency: typeof operations.latency = {
    ...operations.latency,
    run: async (context, input, call) => {
      lead = formatChanges(await orAtConsole(operations.compare).run(context, input, call))
      return await orAtConsole(operations.latency).run(context, input, call)
    },
    remark: (reports) => (reports.length === 0 ? '' : `${lead}\n`),
  }
  registerOperation(program, 'latency', latency)
}
