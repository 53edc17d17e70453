import type { BlockData } from '../../core/contracts/block-data.ts'

export const electionInventory: BlockData = { keys: [{ prefix: '/althing/elections/', lifetime: 'process' }] }
