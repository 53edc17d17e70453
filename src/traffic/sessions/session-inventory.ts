import type { BlockData } from '../../contracts/block-data.ts'

export const sessionInventory: BlockData = {
  keys: [
    { prefix: '/althing/sessions/', lifetime: 'expiring' },
    { prefix: '/althing/sessions/owners/', lifetime: 'process' },
    { prefix: '/althing/sessions/requests/', lifetime: 'process' },
  ],
}
