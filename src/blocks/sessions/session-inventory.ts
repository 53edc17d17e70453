import type { BlockData } from '../../core/contracts/block-data.ts'

export const sessionInventory: BlockData = {
  toFree: 'end sessions, or wait until they expire',
  keys: [
    { prefix: '/althing/sessions/', lifetime: 'expiring' },
    { prefix: '/althing/sessions/owners/', lifetime: 'process' },
    { prefix: '/althing/sessions/requests/', lifetime: 'process' },
  ],
}
