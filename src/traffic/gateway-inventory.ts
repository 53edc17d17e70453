import type { BlockData } from '../contracts/block-data.ts'

export const gatewayInventory: BlockData = {
  keys: [{ prefix: '/althing/gateways/', lifetime: 'expiring', order: { by: 'modRevision' } }],
}
