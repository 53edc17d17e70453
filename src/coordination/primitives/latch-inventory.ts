import type { BlockData } from '../../contracts/block-data.ts'

export const latchInventory: BlockData = {
  keys: [{ prefix: '/althing/latches/', lifetime: 'expiring' }],
}
