import type { BlockData } from '../../contracts/block-data.ts'
import { recordIn } from '../key-operations.ts'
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
