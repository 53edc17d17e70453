import type { BlockData } from '../../core/contracts/block-data.ts'

export const gatewayInventory: BlockData = {
  keys: [{ prefix: '/althing/gateways/', lifetime: 'expiring', order: { by: 'modRevision' } }],
}
