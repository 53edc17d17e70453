import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

export const configInventory: BlockData = {
  keys: [
    { prefix: '/althing/config/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/config/instances/', lifetime: 'process' },
  ],
}
