import type { BlockData } from '../../contracts/block-data.ts'
import { recordIn } from '../key-operations.ts'

export const counterInventory: BlockData = {
  keys: [{ prefix: '/althing/counters/', lifetime: 'durable', decode: recordIn }],
}
