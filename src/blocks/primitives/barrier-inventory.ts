import type { BlockData } from '../../core/contracts/block-data.ts'

export const barrierInventory: BlockData = {
  keys: [
    { prefix: '/althing/barriers/', lifetime: 'process' },
    { prefix: '/althing/double-barriers/', lifetime: 'process' },
  ],
}
