import type { BlockData } from '../../core/contracts/block-data.ts'
import { recordIn } from '../../core/block/key-operations.ts'
import { decodeInstanceEntry } from './instance-entry.ts'

export const discoveryInventory: BlockData = {
  keys: [
    {
      prefix: '/althing/services/',
      lifetime: ({ value }) => (decodeInstanceEntry(value)?.registrar === 'api' ? 'expiring' : 'process'),
      isRenewable: true,
      order: { by: 'createRevision' },
      decode: recordIn,
    },
  ],
}
