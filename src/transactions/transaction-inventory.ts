import type { BlockData } from '../contracts/block-data.ts'
import { recordIn } from '../coordination/key-operations.ts'

export const transactionInventory: BlockData = {
  keys: [
    { prefix: '/althing/transactions/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/transactions/idempotency/running/', lifetime: 'process' },
    { prefix: '/althing/transactions/relays/', lifetime: 'process' },
  ],
}
