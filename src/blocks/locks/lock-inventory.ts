import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

export const lockInventory: BlockData = {
  keys: [
    { prefix: '/althing/locks/', lifetime: 'process' },
    { prefix: '/althing/audit/locks/', lifetime: 'expiring', decode: recordIn },
  ],
}
