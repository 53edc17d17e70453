// Registers the telemetry commands of the CLI, such as `althing traces`, `althing latency` and `althing logs`.
import type { Command } from 'commander'
import { operations as counterOperations } from '../server/counters/counter-operations.ts'
import { operations as logOperations } from '../server/logs/log-operations.ts'
import { operations } from '../server/traces/trace-operations.ts'
import { formatChanges } from '../server/traces/format-traces.ts'
import { orAtConsole } from './ask-console.ts'
import { registerOperation } from '../../operation-command.ts'

export function registerTracesCommand(program: Command): void {
  registerOperation(program, 'traces', orAtConsole(operations.list, '/traces'))
}

export function registerTraceCommand(program: Command): void {
  registerOperation(program, 'trace', orAtConsole(operations.get))
}

export function registerLatencyCommand(program: Command): void {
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

export function registerServiceMapCommand(program: Command): void {
  registerOperation(program, 'serviceMap', orAtConsole(operations.serviceMap))
}

export function registerLogsCommand(program: Command): void {
  registerOperation(program, 'logs', orAtConsole(logOperations.list, '/logs'))
}

export function registerFiguresCommand(program: Command): void {
  registerOperation(program, 'figures', orAtConsole(counterOperations.list, '/figures'))
}
