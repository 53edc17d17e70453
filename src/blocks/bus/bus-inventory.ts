// The keys that the bus uses and how long each kind lasts, for backup, migration and `doctor`.
import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

export const busInventory: BlockData = {
  workers: [{ kind: 'replier', prefix: '/althing/bus/repliers/' }],
  keys: [
    { prefix: '/althing/bus/', lifetime: 'process' },
    { prefix: '/althing/bus/exchanges/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/bus/live/', lifetime: 'expiring', decode: recordIn },
    { prefix: '/althing/message-types/', lifetime: 'durable', decode: recordIn },
  ],
}
