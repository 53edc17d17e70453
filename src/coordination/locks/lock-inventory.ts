import type { BlockData } from '../../contracts/block-data.ts'
import { recordIn } from '../key-operations.ts'

export const lockInventory: BlockData = {
  keys: [
    { prefix: '/althing/locks/', lifetime: 'process' },
    { prefix: '/althing/audit/locks/', lifetime: 'expiring', decode: recordIn },
  ],
}
