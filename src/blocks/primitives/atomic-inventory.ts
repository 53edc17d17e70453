import type { BlockData } from '../../core/contracts/block-data.ts'

export const atomicInventory: BlockData = { keys: [{ prefix: '/althing/atomics/', lifetime: 'durable' }] }
