import type { BlockData } from '../../contracts/block-data.ts'
import { recordIn } from '../key-operations.ts'

export const discoveryInventory: BlockData = {
  keys: [{ prefix: '/althing/services/', lifetime: 'process', decode: recordIn }],
}
