import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

export const semaphoreInventory: BlockData = {
  keys: [
    { prefix: '/althing/semaphores/', lifetime: 'process' },
    { prefix: '/althing/semaphores/*/limit', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/audit/semaphores/', lifetime: 'expiring', decode: recordIn },
  ],
}
