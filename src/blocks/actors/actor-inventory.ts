import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'

export const actorInventory: BlockData = {
  toFree: 'set the parts of unused actors to undefined',
  keys: [
    { prefix: '/althing/actors/', lifetime: 'durable' },
    { prefix: '/althing/actors/*/live/', lifetime: 'process' },
    { prefix: '/althing/actors/*/figures/', lifetime: 'process' },
    { prefix: '/althing/actors/*/gates/', lifetime: 'process' },
    { prefix: '/althing/actors/*/receipts/', lifetime: 'expiring' },
    { prefix: '/althing/actors/*/results/', lifetime: 'expiring' },
    { prefix: '/althing/actors/*/mail/', lifetime: 'durable', decode: recordIn },
  ],
}
