import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

export const idInventory: BlockData = {
  keys: [
    { prefix: '/althing/ids/', lifetime: 'durable', decode: recordIn },
    { prefix: '/althing/ids/snowflake/*/held/', lifetime: 'process' },
  ],
}
