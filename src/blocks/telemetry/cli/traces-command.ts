import type { Command } from 'commander'
import { operations as figureOperations } from '../server/figures/figure-operations.ts'
import { operations as logOperations } from '../server/logs/log-operations.ts'
import { operations } from '../server/traces/trace-operations.ts'
import { registerOperation } from '../../../cli/operation-commands.ts'

/** `althing traces` */
export function registerTracesCommand(program: Command): void {
  registerOperation(program, 'traces', operations.list)
}

/** `althing trace` */
export function registerTraceCommand(program: Command): void {
  registerOperation(program, 'trace', operations.get)
}

/** `althing latency` */
export function registerLatencyCommand(program: Command): void {
  registerOperation(program, 'latency', operations.latency)
}

/** `althing service-map` */
export function registerServiceMapCommand(program: Command): void {
  registerOperation(program, 'serviceMap', operations.serviceMap)
}

/** `althing logs` */
export function registerLogsCommand(program: Command): void {
  registerOperation(program, 'logs', logOperations.list)
}

/** `althing figures` */
export function registerFiguresCommand(program: Command): void {
  registerOperation(program, 'figures', figureOperations.list)
}
