// One workflow in the simulator, whose code a test replaces as a deploy would.
import { type App, sleep } from '../../core/block/test-bed.test-support.ts'
import { TransactionService } from '../transactions/transaction-service.ts'
import type { Workflow } from './api/workflow.ts'
import type { WorkflowContext } from './engine/workflow-context.ts'
import type { WorkflowOptions } from './engine/workflow-options.ts'

export function deployBed(app: App) {
  const lines: string[] = []
  const log = (level: string, message: string, fields?: object): void => {
    if (level === 'warn' || level === 'error') lines.push(`${message} ${JSON.stringify(fields)}`)
  }
  const service = new TransactionService({ ...app, world: { ...app.world, logger: { log } } })
  const runs = service.open('run')
  return {
    service,
    /** A handle without the definition. */
    runs,
    /** The warnings and errors that were logged. */
    lines,
    deploy: <Input>(
      body: (workflow: WorkflowContext, input: Input) => Promise<unknown>,
      options?: WorkflowOptions,
    ): Workflow<Input> => service.open('run', body as never, { ...options, replace: true }),
    settle: (ms = 3_000) => sleep(app.world, ms),
    stateOf: async (id = '1') => (await runs.status(id)).runState,
  }
}
