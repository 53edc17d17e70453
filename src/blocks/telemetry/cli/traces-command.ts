import type { Command } from 'commander'
import { operations as counterOperations } from '../server/counters/counter-operations.ts'
import { operations as logOperations } from '../server/logs/log-operations.ts'
import { operations } from '../server/traces/trace-operations.ts'
import { formatChanges } from '../server/traces/format-traces.ts'
import { orAtConsole } from './ask-console.ts'
import { registerOperation } from '../../operation-command.ts'

/** `althing traces` */
export function registerTracesCommand(program: Command): void {
  registerOperation(program, 'traces', orAtConsole(operations.list, '/traces'))
}

/** `althing trace` */
export function registerTraceCommand(program: Command): void {
  registerOperation(program, 'trace', orAtConsole(operations.get))
}

/** `althing latency` */
export function registerLatencyCommand(program: Command): void {
  // The text leads with the changes, while `--json` stays the list of routes.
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

/** `althing service-map` */
export function registerServiceMapCommand(program: Command): void {
  registerOperation(program, 'serviceMap', orAtConsole(operations.serviceMap))
}

/** `althing logs` */
export function registerLogsCommand(program: Command): void {
  registerOperation(program, 'logs', orAtConsole(logOperations.list, '/logs'))
}

/** `althing figures` */
export function registerFiguresCommand(program: Command): void {
  registerOperation(program, 'figures', orAtConsole(counterOperations.list, '/figures'))
}
