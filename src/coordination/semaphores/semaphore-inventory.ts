import type { BlockData } from '../../contracts/block-data.ts'
import { recordIn } from '../key-operations.ts'

export const semaphoreInventory: BlockData = {
  keys: [
    { prefix: '/althing/semaphores/', lifetime: 'process' },
    { prefix: '/althing/semaphores/*/limit', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/audit/semaphores/', lifetime: 'expiring', decode: recordIn },
  ],
}
