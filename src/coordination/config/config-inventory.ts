import type { BlockData } from '../../contracts/block-data.ts'
import { recordIn } from '../key-operations.ts'

export const configInventory: BlockData = {
  keys: [
    { prefix: '/althing/config/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/config/instances/', lifetime: 'process' },
  ],
}
