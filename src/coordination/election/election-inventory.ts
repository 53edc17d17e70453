import type { BlockData } from '../../contracts/block-data.ts'

export const electionInventory: BlockData = {
  keys: [{ prefix: '/althing/elections/', lifetime: 'process' }],
}
