import type { Block } from '../declaration.ts'
import type { LateCommand, ServerModule } from '../late-parts.ts'
import { workflowAdapters } from './adapters/workflow-adapters.ts'
import { TableRunMover } from './server/table-run-mover.ts'
import { workflowInventory } from './workflow-inventory.ts'
import type { TopicMoverOptions } from '../../server/migration/log-mover.ts'
import type { RunMover } from '../../server/migration/run-mover.ts'

// Keys, routes and metrics keep the name `transactions`, under which they were released. That block extends the service.
export const workflows = {
  adapters: { workflows: () => workflowAdapters },
  permissions: { workflows: { write: ['transactions/', 'queues/transactions%2F'] } },
  data: { transactions: () => workflowInventory },
  movers: { runs: (options: TopicMoverOptions): RunMover => new TableRunMover(options) },
  formatSteps: { runs: async () => (await import('./adapters/leveled/upgrade-runs.ts')).runsToTables },
  reserve: { workflows: { inFlight: ['transactions/open/'], upkeep: ['transactions/(index|list)-repair$'] } },
  operations: { transactions: () => import('./operations/workflow-operations.ts') },
  metrics: { transactions: (): ServerModule => import('./server/workflow-metrics.ts') },
  commandGroups: {
    transactions: {
      name: 'workflows',
      alias: 'tx',
      more: [async (): LateCommand => (await import('./cli/workflow-commands.ts')).registerWorkflowCommands],
    },
  },
} satisfies Block
