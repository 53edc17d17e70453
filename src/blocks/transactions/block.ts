import type { Block } from '../declaration.ts'
import type { ServerModule } from '../late-parts.ts'
import { transactionInventory } from './transaction-inventory.ts'
import { transactionRequirements, TransactionService } from './transaction-service.ts'
import { workflowAdapters } from '../workflows/adapters/workflow-adapters.ts'
import { TableRunMover } from '../workflows/server/table-run-mover.ts'
import type { TopicMoverOptions } from '../../server/migration/log-mover.ts'
import type { RunMover } from '../../server/migration/run-mover.ts'

export const transactions = {
  services: {
    /** Workflows, commit protocols, idempotency keys, outbox and inbox; needs `durable`. */
    transactions: {
      needs: () => transactionRequirements,
      create: (parts) => new TransactionService(parts),
    },
  },
  adapters: { transactions: () => workflowAdapters },
  permissions: {
    transactions: { write: ['transactions/', 'queues/transactions%2F'] },
    workflows: { write: ['transactions/', 'queues/transactions%2F'] },
    idempotency: { write: ['transactions/idempotency/'] },
  },
  data: { transactions: () => transactionInventory },
  movers: { runs: (options: TopicMoverOptions): RunMover => new TableRunMover(options) },
  formatSteps: {
    runs: async () => (await import('../workflows/adapters/leveled/upgrade-runs.ts')).runsToTables,
  },
  reserve: {
    transactions: {
      inFlight: ['transactions/(open|idempotency/running|branches/undecided)/'],
      upkeep: ['transactions/(relays|outboxes)/', 'transactions/(index|list)-repair$'],
    },
  },
  operations: { transactions: () => import('./transaction-operations.ts') },
  workloads: { transactions: () => import('./sim/transactions.ts') },
  metrics: { transactions: (): ServerModule => import('./server/transaction-metrics.ts') },
  commandGroups: { transactions: { name: 'workflows', alias: 'tx' } },
} satisfies Block
