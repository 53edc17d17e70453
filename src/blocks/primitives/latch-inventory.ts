import type { BlockData } from '../../core/contracts/block-data.ts'

export const latchInventory: BlockData = { keys: [{ prefix: '/althing/latches/', lifetime: 'expiring' }] }
