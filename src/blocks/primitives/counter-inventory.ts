import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

export const counterInventory: BlockData = {
  keys: [{ prefix: '/althing/counters/', lifetime: 'durable', decode: recordIn }],
}
