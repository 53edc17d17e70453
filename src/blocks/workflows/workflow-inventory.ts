import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import { movedRun } from './adapters/keys/move-run.ts'
import { formatLevelKey } from '../../core/contracts/format-level.ts'

/** Describes the block's keys for backups and migrations. Commit protocols, idempotency keys and outboxes use them. */
export const workflowInventory: BlockData = {
  toFree: 'run their services, or althing workflows cancel or terminate NAME ID; ended ones go after keepFor',
  keys: [
    { prefix: formatLevelKey, lifetime: 'local', decode: recordIn },
    { prefix: '/althing/transactions/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/transactions/idempotency/running/', lifetime: 'process' },
    { prefix: '/althing/transactions/relays/', lifetime: 'process' },
    {
      prefix: '/althing/transactions/locks/',
      lifetime: 'durable',
      decode: recordIn,
      order: { by: 'createRevision' },
    },
    { prefix: '/althing/transactions/open/', lifetime: 'durable', decode: recordIn, rewrite: movedRun },
    { prefix: '/althing/transactions/history/', lifetime: 'durable', decode: recordIn, rewrite: movedRun },
    {
      prefix: '/althing/transactions/mail/',
      lifetime: 'durable',
      decode: recordIn,
      order: { by: 'createRevision' },
    },
  ],
}
