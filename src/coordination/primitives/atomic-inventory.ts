import type { BlockData } from '../../contracts/block-data.ts'

export const atomicInventory: BlockData = {
  keys: [{ prefix: '/althing/atomics/', lifetime: 'durable' }],
}
